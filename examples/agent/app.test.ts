import { testApp } from 'troupe/test'
import { expect, it, onTestFinished, vi } from 'vitest'
import app from './app.ts'
import { type Model, scriptedAnswer, scriptedModel } from './model.ts'
import { type Event, transcript } from './transcript.ts'

// With `as`, a call is made as that user, and the access rules apply.
const ann = { as: { id: 'ann' } }
const eve = { as: { id: 'eve' } }

/** Three nodes on virtual time. Ann has asked a question a second ago, so the answer is under way. */
async function answering(model: Model = scriptedModel) {
  const t = await testApp(app, { deps: { model } })
  onTestFinished(() => t.stop())
  const conversation = t.client.conversation('c1', ann)
  const stream = () => t.client.conversation.stream('c1', 'events', ann)
  async function events() {
    const all: Event[] = []
    for await (const { entry } of stream()) all.push(entry)
    return all
  }
  const answer = async () => (await transcript(stream()))[1]?.content
  await conversation.ask('Why?')
  await t.clock.advance('1s')
  return { t, conversation, events, answer }
}

it('a client that subscribes to a conversation while the model is responding still receives the whole response', async () => {
  const { t } = await answering()
  let text = ''
  const options = { ...ann, follow: true }
  for await (const { entry } of t.client.conversation.stream('c1', 'events', options)) {
    if (entry.type === 'text') text += entry.text
    if (entry.type === 'end') break
  }

  expect(text).toBe(scriptedAnswer('Why?'))
})

it("after a crash, a conversation restarts the model's response without duplicating text in the transcript", async () => {
  const { t, events, answer } = await answering()
  expect(await answer()).toContain('You asked')
  await t.restart()
  await t.clock.advance('1m')

  expect((await events()).filter(({ type }) => type === 'attempt')).toHaveLength(2)
  expect(await answer()).toBe(scriptedAnswer('Why?'))
})

it("a conversation's cancel() aborts the model call, and no text is stored after the cancellation", async () => {
  const model = vi.fn(scriptedModel)
  const { t, conversation, events } = await answering(model)
  await conversation.cancel()
  expect(model.mock.lastCall?.[1].aborted).toBe(true)

  await t.clock.advance('1m')
  expect((await events()).at(-1)).toEqual({ type: 'end', outcome: 'cancelled' })
})

it('a conversation rejects a prompt with BUSY while the model is responding', async () => {
  const model = vi.fn(scriptedModel)
  const { t, conversation } = await answering(model)
  await expect(conversation.ask('And then?')).rejects.toMatchObject({ code: 'BUSY' })
  await t.clock.advance('1m')
  await conversation.ask('And then?')
  await t.clock.advance('1s')

  expect(model.mock.lastCall?.[0]).toEqual([
    { role: 'user', content: 'Why?' },
    { role: 'assistant', content: scriptedAnswer('Why?') },
    { role: 'user', content: 'And then?' },
  ])
})

it('a conversation ends the response as failed after the model has failed three times', async () => {
  const model = vi.fn<Model>(() => {
    throw new Error('the model is overloaded')
  })
  const { t, events } = await answering(model)
  await t.clock.advance('10m')

  expect(model).toHaveBeenCalledTimes(3)
  expect((await events()).at(-1)).toEqual({ type: 'end', outcome: 'failed' })
  expect(t.errors.splice(0)).toMatchObject([{ message: 'the model is overloaded' }])
})

it('a conversation forbids other users to read it, send prompts to it or cancel it', async () => {
  const { conversation } = (await answering()).t.client
  const FORBIDDEN = { code: 'FORBIDDEN' }

  await expect(transcript(conversation.stream('c1', 'events', eve))).rejects.toMatchObject(
    FORBIDDEN,
  )
  await expect(conversation('c1', eve).ask('Who?')).rejects.toMatchObject(FORBIDDEN)
  await expect(conversation('c1', eve).cancel()).rejects.toMatchObject(FORBIDDEN)
})
