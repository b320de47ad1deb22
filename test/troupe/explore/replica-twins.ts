/** Bugs that show only while replication is slow. */
import assert from 'node:assert/strict'
import { actor, defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { GSetKey, writeMajority } from 'troupe/replicator'
import type { Twins } from './twins.ts'

const unknown = (): 'Unknown' => 'Unknown'

/** The idea is the duplicate row of Coyote's AccountManager sample, with a replica in place of the database. */
const uniqueByReplica: Twins = {
  bug: 'a single-use voucher that is checked in the local replica',
  foundBy: /lag|replicat/,
  create(isFixed) {
    const Used = GSetKey.create<string>('used')
    const voucher = entity('voucher', {
      state: { uses: 0 },
      methods: { isFirstUse: (self) => ++self.state.uses === 1 },
    })
    type Redeem = { type: 'Redeem'; code: string; replyTo: ActorRef<'Accepted' | 'Refused'> }
    const Till = actor<Redeem>('till', ({ data }) =>
      Behaviors.receive(async ({ code, replyTo }, context) => {
        let isValid = !data.read(Used)?.has(code)
        // In the twin, the replica only saves a call for a voucher that is known to be used.
        if (isValid && isFixed)
          isValid = await refOf(context, voucher, code, { timeout: 2_000 })
            .isFirstUse()
            .catch(() => false)
        if (isValid) await data.update(Used, (used) => used.add(code))
        replyTo.tell(isValid ? 'Accepted' : 'Refused')
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'vouchers', entities: { voucher }, actors: [Till] }),
      async scenario(t) {
        const redeem = (index: 0 | 1) =>
          request(refOf(t.nodes[index], Till), { type: 'Redeem', code: 'v' }).catch(unknown)
        const first = await redeem(0)
        await t.clock.advance('3s')
        assert.notDeepEqual([first, await redeem(1)], ['Accepted', 'Accepted'], 'redeemed twice')
      },
    }
  },
}

/** The idea is the order violation of the TaxDC study: a request arrives before the state that it refers to. */
const absentFromReplica: Twins = {
  bug: 'an entry that the local replica lacks, taken as nonexistent',
  foundBy: /lag|replicat/,
  create(isFixed) {
    const Members = GSetKey.create<string>('members')
    const member = entity('member', {
      state: { hasJoined: false },
      methods: { join: (self) => (self.state.hasJoined = true) },
      queries: { hasJoined: (self) => self.state.hasJoined },
    })
    type Command = { type: 'Join' | 'Enter'; name: string; replyTo: ActorRef<boolean | 'Unknown'> }
    const Door = actor<Command>('door', ({ data }) =>
      Behaviors.receive(async ({ type, name, replyTo }, context) => {
        const record = refOf(context, member, name, { timeout: 2_000 })
        if (type === 'Join') {
          const outcome = await record.join().catch(unknown)
          if (outcome === true) await data.update(Members, (members) => members.add(name))
          replyTo.tell(outcome)
        } else if (data.read(Members)?.has(name)) replyTo.tell(true)
        else replyTo.tell(isFixed && (await record.hasJoined().catch(unknown)))
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'club', entities: { member }, actors: [Door] }),
      async scenario(t) {
        const send = (index: 0 | 1, type: Command['type']) =>
          request(refOf(t.nodes[index], Door), { type, name: 'ann' }).catch(unknown)
        if ((await send(0, 'Join')) !== true) return
        await t.clock.advance('3s')
        assert.notEqual(await send(1, 'Enter'), false, 'a member is turned away')
      },
    }
  },
}

/** The idea is the rule of P's two-phase commit tutorial that a write succeeds only if the replicas have accepted it. */
const timeoutAsSuccess: Twins = {
  bug: 'a majority write whose timeout is ignored',
  foundBy: /lag|replicat/,
  create(isFixed) {
    const Revoked = GSetKey.create<string>('revoked')
    const consistency = writeMajority({ timeoutMs: 2_000 })
    type Revoke = { type: 'Revoke'; key: string; replyTo: ActorRef<'Revoked' | 'Unknown'> }
    const Keys = actor<Revoke>('keys', ({ data }) =>
      Behaviors.receive(async ({ key, replyTo }) => {
        const { type } = await data.update(Revoked, (keys) => keys.add(key), { consistency })
        replyTo.tell(!isFixed || type === 'UpdateSuccess' ? 'Revoked' : 'Unknown')
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'keys', entities: {}, actors: [Keys], durableKeys: ['revoked'] }),
      async scenario(t) {
        const revoke = request(refOf(t.nodes[0], Keys), { type: 'Revoke', key: 'k' })
        if ((await revoke.catch(unknown)) !== 'Revoked') return
        const others = t.nodes.slice(1).filter(({ data }) => data.read(Revoked)?.has('k'))
        assert.ok(others.length > 0, 'a confirmed revocation is on one node only')
      },
    }
  },
}

export const replicaTwins: readonly Twins[] = [uniqueByReplica, absentFromReplica, timeoutAsSuccess]
