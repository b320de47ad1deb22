/** Edits the app at random, and declares a change only when it is refused. Throws if a refusal has no reason. */
import type { Random } from '@troupe/actor'
import type { Count } from './app-shapes-model.ts'
import {
  chainOf,
  type Field,
  fieldOf,
  fieldsIn,
  FIRST,
  INDEXED,
  isInState,
  isLeaf,
  type Kind,
  PARTS,
  pathOf,
  type Release,
  STATE,
  storedName,
} from './app-shapes-release.ts'

/** What the developer knows about a stored name. Each is used for only one field. */
interface Known {
  readonly field: Field
  readonly kinds: Set<Kind>
  /** The highest version that has started with it. */
  readonly version: number
  /** Set only if that is certain. */
  isGivenUp: boolean
}

export const pick = <T>(random: Random, items: readonly T[]): T | undefined =>
  items[random.below(Math.max(1, items.length))]

export class Developer {
  /** The last release that has run on all nodes. */
  deployed: Release = FIRST
  readonly #count: Count
  /** The fields whose initial value never settles. */
  readonly #unsettled: Set<number>
  readonly #known = new Map<string, Known>()
  readonly #started = new Set<string>()
  /** The releases that have started with a version that no release has brought to all nodes yet. */
  #ahead: Release[] = []
  readonly #mayBeInEffect = new Set<string>()
  /** The names that a `migrate` moves or drops. */
  readonly #reserved = new Set<string>()
  /** The version from which the current draft has started. */
  #baseVersion = 1
  #last = { release: 1, id: FIRST.fields.length, name: 0, initial: -100 }

  constructor(count: Count, unsettled: Set<number>) {
    this.#count = count
    this.#unsettled = unsettled
  }

  /** Returns a copy of `base` with one to three edits, and their names. */
  draft(base: Release, random: Random): { release: Release; edits: string[] } {
    const number = ++this.#last.release
    this.#baseVersion = base.version
    for (;;) {
      const release: Release = { ...structuredClone(base), number, retired: [], accepts: [] }
      for (const field of release.fields) field.home = storedName(field)
      const options = Object.entries(this.#edits(release, random))
      const edits: string[] = []
      for (const wanted = 1 + random.below(3); edits.length < wanted;) {
        const [name, edit] = pick(random, options)!
        if (edit()) edits.push(name)
      }
      const reusesName = edits.some((name) => name.includes('given-up name'))
      if (!reusesName || !this.#started.has(shapeOf(release))) return { release, edits }
    }
  }

  /** Notes that `release` has passed the comparison, even if it never serves. */
  start(release: Release): void {
    if (release.flaw) throw new Error(`a migrate that ${release.flaw.type} was not refused`)
    for (const field of release.fields) {
      const known = this.#known.get(storedName(field))
      const isDeclared =
        release.accepts.some((each) =>
          each.startsWith(`${pathOf(release, field.id).join('.')}:`),
        ) || release.steps.some(({ id }) => id === field.id)
      const wasDeployed = fieldOf(this.deployed, field.id) !== undefined
      if (known && wasDeployed && !known.kinds.has(field.kind) && !isDeclared)
        throw new Error(`a change of kind was not refused: ${field.name}`)
      const kinds = new Set([...(known?.kinds ?? []), field.kind])
      if (kinds.size > 1) this.#unsettled.add(field.id)
      const version = Math.max(
        known?.version ?? 1,
        isInState(release, field.id) ? release.version : 1,
      )
      this.#known.set(storedName(field), { field, kinds, version, isGivenUp: false })
    }
    this.#started.add(shapeOf(release))
    if (release.version > this.deployed.version) this.#ahead.push(release)
  }

  mayTakeEffect(release: Release): void {
    this.#mayBeInEffect.add(shapeOf(release))
  }

  /** Notes that all nodes run `release`. `isOrderly` means that it took effect only after the last old node had started. */
  finish(release: Release, isOrderly: boolean): void {
    const names = new Set(release.fields.map(storedName))
    if (isOrderly && !this.#mayBeInEffect.has(shapeOf(release)))
      for (const [name, known] of this.#known)
        if (!names.has(name) && known.version <= release.version) known.isGivenUp = true
    this.mayTakeEffect(release)
    this.deployed = release
    this.#ahead = this.#ahead.filter(({ version }) => version > release.version)
  }

  /** Changes `release` as the message of its refusal asks, according to what the edits have meant. */
  answer(release: Release, message: string, random: Random): void {
    const shared = /would store two fields or collections as (\w+)\./.exec(message)?.[1]
    if (shared !== undefined) {
      const field = release.fields.find((each) => each.name === shared && !each.storedAs)!
      field.storedAs = field.home ?? this.#name()
      return this.#count('refused: two fields with one stored name')
    }
    let lines = message.split('\n').flatMap((line) => /^- thing: (.*)/.exec(line)?.[1] ?? [])
    if (release.flaw && lines.some((line) => line.startsWith('for version'))) {
      this.#count(`refused: a migrate that ${release.flaw.type}`)
      release.flaw = undefined
      return
    }
    // Read all lines before the first answer changes the release.
    // An undeclared rename of an object also makes a correct step of `migrate` miss that object.
    const isRename = lines.some((line) => line.includes('If it was renamed'))
    lines = lines.filter((line) => !(isRename && line.includes('migrate does not keep')))
    const answers = lines.map((line) => this.#answerTo(release, line, random))
    if (answers.length === 0 || answers.includes(undefined))
      throw new Error(`a refusal has no reason: ${lines[answers.indexOf(undefined)] ?? message}`)
    for (const answer of answers) answer!()
  }

  #answerTo(release: Release, line: string, random: Random): (() => void) | undefined {
    const gone = (
      /^(\S+) is gone/.exec(line) ?? /migrate (?:never reads|does not keep) (\S+),/.exec(line)
    )?.[1]
    if (gone !== undefined) return this.#answerToGone(release, line, gone)
    const path = line.slice(0, line.indexOf(' '))
    const field = release.fields.find(({ id }) => pathOf(release, id).join('.') === path)
    const known = field && this.#known.get(storedName(field))
    const accepted = /add accepts: \['(.*?)'\]/.exec(line)?.[1]
    if (!field || !known || accepted === undefined) return undefined
    if (line.includes(' was given up') && this.#isNew(field))
      return () => {
        this.#count('refused: a name that was given up')
        if (known.field.id === field.id) release.accepts.push(accepted)
        else field.storedAs = field.home ?? /storedAs: \{ \S+ '(.*?)' \}/.exec(line)![1]
      }
    if (!line.includes(' is stored as ') || known.kinds.union(new Set([field.kind])).size < 2)
      return undefined
    return () => {
      this.#count('refused: a change of kind')
      const mayMigrate = isInState(release, field.id) && !this.#isNew(field)
      const hasStep = release.steps.some((each) => each.id === field.id)
      if (!mayMigrate || hasStep || random.below(3) === 0)
        return void release.accepts.push(accepted)
      this.#raise(release, random)
      release.steps.push({ version: release.version, id: field.id, kind: field.kind })
    }
  }

  #answerToGone(release: Release, line: string, path: string): (() => void) | undefined {
    const name = path.split('.').at(-1)!
    const known = this.#known.get(name)
    const isGone = !release.fields.some((each) => storedName(each) === name)
    // A field is new too if a canary of this version may have stored entities without it.
    const canaries = this.#ahead.filter(({ version }) => version === release.version)
    const isNew = (field: Field) =>
      this.#isNew(field) ||
      canaries.some(({ fields }) => !fields.map(storedName).includes(storedName(field)))
    if (!known || known.isGivenUp || !isGone || !release.fields.some(isNew)) return undefined
    const renamed = release.fields.find(({ home }) => home === name)
    if (renamed === undefined)
      return () => (
        this.#count('refused: a removal beside an addition'),
        release.retired.push(path)
      )
    const offered = /If it was renamed, add storedAs: \{ '?(.*?)'?: '(.*?)' \}/.exec(line)
    const right = `${pathOf(release, renamed.id).join('.')},${name}`
    if (offered && offered.slice(1).join() !== right)
      throw new Error(`a refusal offers a wrong line, and not ${right}: ${line}`)
    return () => {
      this.#count(`refused: a rename, ${offered ? 'with' : 'without'} the line to add`)
      renamed.storedAs = name
    }
  }

  #isNew(field: Field): boolean {
    const deployed = fieldOf(this.deployed, field.id)
    return deployed === undefined || storedName(deployed) !== storedName(field)
  }

  /** Raises the version once for each draft, and sometimes puts a mistake into `migrate`. */
  #raise(release: Release, random: Random): true {
    if (release.version > this.#baseVersion) return true
    release.version++
    const types = ['resets a field', 'leaves a field undefined', 'throws'] as const
    if (random.below(2) === 0) release.flaw = { type: pick(random, types)!, id: INDEXED }
    return true
  }

  #name(): string {
    return `f${++this.#last.name}x`
  }

  /** Each edit returns whether it has found a field to change. No field is edited twice. */
  #edits(release: Release, random: Random): Record<string, () => unknown> {
    const touched = new Set<number>()
    const withField = (fits: (field: Field) => boolean, edit: (field: Field) => unknown) => () => {
      const field = pick(
        random,
        release.fields.filter((each) => !touched.has(each.id) && fits(each)),
      )
      if (field) void (touched.add(field.id), edit(field))
      return field
    }
    const add = (parent: number, kind: Kind, name = this.#name()): true => {
      const id = ++this.#last.id
      touched.add(id).add(parent)
      release.fields.push({ id, parent, name, kind, initial: --this.#last.initial })
      if (kind === 'object' || kind === 'collection') return add(id, 'number') && add(id, 'string')
      return true
    }
    const anyKind = () => pick(random, ['number', 'number', 'string', 'items', 'object'] as const)!
    const within = ({ id }: Field) =>
      release.fields.filter((each) => chainOf(release, each.id).some((outer) => outer.id === id))
    const isFree = (field: Field) =>
      within(field).every(
        ({ id }) => id !== INDEXED && !release.steps.some((each) => each.id === id),
      )
    const mayGo = (field: Field) =>
      isFree(field) &&
      field.kind !== 'stream' &&
      (field.parent === PARTS || fieldsIn(release, field.parent).length > 1)
    const remove = (field: Field) => {
      const gone = within(field)
      release.fields = release.fields.filter((each) => !gone.includes(each))
    }
    const isScalar = ({ kind, id }: Field) =>
      (kind === 'number' || kind === 'string') && id !== INDEXED
    const inState = ({ id }: Field) => isInState(release, id)
    const isUnused = (name: string) =>
      !this.#reserved.has(name) && !release.fields.some((each) => each.name === name)
    const mayMigrate = (field: Field) =>
      field.parent === STATE &&
      isScalar(field) &&
      isFree(field) &&
      fieldOf(this.deployed, field.id)?.kind === field.kind &&
      !this.#isNew(field) &&
      (field.name === field.home || isUnused(field.home!))
    const takeAway = (field: Field) => {
      this.#raise(release, random)
      this.#reserved.add(field.home!)
      release.steps.push({ version: release.version, id: field.id, from: field.home! })
    }
    /** Runs `edit` with a field that was given up, and whose place still exists. */
    const withGivenUp = (edit: (field: Field, name: string) => unknown) => () => {
      const names = [...this.#known].filter(
        ([name, { field, isGivenUp }]) =>
          isGivenUp &&
          isUnused(name) &&
          field.kind !== 'object' &&
          !release.fields.some((each) => each.id === field.id || each.home === name) &&
          (field.parent <= STATE || fieldOf(release, field.parent) !== undefined),
      )
      const [name, known] = pick(random, names) ?? []
      return known && edit(known.field, name!)
    }
    const rename = (fits: (field: Field) => boolean) =>
      withField(fits, (field) => (field.name = this.#name()))
    const isInRow = (field: Field) => !inState(field) && field.parent !== PARTS
    const addTo = (kind: Kind) =>
      withField(
        (each) => each.kind === kind,
        ({ id }) => add(id, anyKind()),
      )
    return {
      'add a top-level field': () => add(STATE, anyKind()),
      'add a nested field': addTo('object'),
      'add a field to rows': addTo('collection'),
      'add a field to entries': addTo('stream'),
      'add a collection': () => add(PARTS, 'collection'),
      'remove a field of the state': withField((each) => mayGo(each) && inState(each), remove),
      'remove a field of rows': withField((each) => mayGo(each) && isInRow(each), remove),
      'remove a collection': withField((each) => mayGo(each) && each.parent === PARTS, remove),
      'change an initial value': withField(
        isScalar,
        (each) => (each.initial = --this.#last.initial),
      ),
      "change a later field's initial value": withField(
        (each) => isScalar(each) && each.id > FIRST.fields.length,
        (each) => (each.initial = --this.#last.initial),
      ),
      'rename a field of the state': rename(inState),
      'rename a field of rows': rename(isInRow),
      'rename a collection': rename(({ kind }) => kind === 'collection'),
      'rename a field of items': withField(
        ({ kind }) => kind === 'items',
        (field) => (field.item = this.#name()),
      ),
      'rename a field back': withField(
        ({ storedAs }) => storedAs !== undefined && isUnused(storedAs),
        (field) => Object.assign(field, { name: field.storedAs, storedAs: undefined }),
      ),
      'add a field with the stored name of another': withField(
        (each) => each.storedAs !== undefined && isLeaf(each) && isUnused(each.storedAs),
        ({ parent, storedAs }) => add(parent, 'number', storedAs),
      ),
      'add a field with a given-up name': withGivenUp(({ parent, kind }, name) =>
        add(parent, kind, name),
      ),
      'rename a field to a given-up name': withGivenUp((old, name) =>
        withField(
          (each) => each.parent === old.parent && each.kind === old.kind,
          (field) => (field.name = name),
        )(),
      ),
      'bring a field back': withGivenUp((field, name) => {
        if (!isLeaf(field)) return false
        this.#unsettled.add(field.id)
        touched.add(field.id)
        return release.fields.push({ ...field, name, home: name, storedAs: undefined })
      }),
      'change a kind': withField(isScalar, (field) => {
        field.kind = field.kind === 'number' ? 'string' : 'number'
      }),
      'move a field by migrate': withField(mayMigrate, (field) => {
        const objects = release.fields.filter(
          (each) => each.kind === 'object' && inState(each) && !this.#isNew(each),
        )
        const parent = pick(random, [STATE, ...objects.map(({ id }) => id)])
        takeAway(field)
        Object.assign(field, { parent, name: this.#name(), home: undefined, storedAs: undefined })
      }),
      'drop a field by migrate': withField(mayMigrate, (field) => (takeAway(field), remove(field))),
      'raise the version': () => this.#raise(release, random),
    }
  }
}

/** Returns a text that is equal for two releases that store the same names and kinds. */
function shapeOf({ version, fields }: Release): string {
  return [version, ...fields.map((field) => `${storedName(field)} ${field.kind}`).sort()].join()
}
