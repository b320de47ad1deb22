import { json } from 'node:stream/consumers'
import { getHeapSnapshot } from 'node:v8'

/** The parts of V8's heap snapshot format used here. Each number array is a row-major table. */
interface Format {
  readonly snapshot: {
    readonly meta: Record<'node_fields' | 'edge_fields' | 'location_fields', string[]> &
      Record<'node_types' | 'edge_types', [string[]]>
  }
  readonly nodes: number[]
  readonly edges: number[]
  readonly locations: number[]
  readonly strings: string[]
}

/** The object graph of this thread. Nodes and edges are numbered from 0, and node 0 is the root. */
export class HeapSnapshot {
  readonly size: number
  readonly #data: Format
  readonly #width: number
  readonly #firstEdge: Uint32Array
  readonly #scriptIds = new Map<number, number>()
  readonly #scripts = new Map<number, string>()

  static async take(): Promise<HeapSnapshot> {
    return new HeapSnapshot((await json(getHeapSnapshot())) as Format)
  }

  private constructor(data: Format) {
    const { node_fields: fields, location_fields: locationFields } = data.snapshot.meta
    this.#data = data
    this.#width = fields.length
    this.size = data.nodes.length / this.#width
    this.#firstEdge = new Uint32Array(this.size + 1)
    for (let node = 0, edges = 0; node < this.size; node++)
      this.#firstEdge[node + 1] = edges += this.#field(node, EDGE_COUNT)
    for (let i = 0; i < data.locations.length; i += locationFields.length) {
      const [node, id] = [data.locations[i]! / this.#width, data.locations[i + 1]!]
      this.#scriptIds.set(node, id)
      if (this.#scripts.has(id) || this.typeOf(node) !== 'closure') continue
      const shared = this.child(node, 'shared')
      const script =
        shared && (this.child(shared, 'script') ?? this.child(shared, 'script_or_debug_info'))
      if (script !== undefined)
        this.#scripts.set(id, this.nameOf(script).replace(/^system \/ Script(?: \/ )?/, ''))
    }
  }

  typeOf(node: number): string {
    return this.#data.snapshot.meta.node_types[0][this.#field(node, TYPE)]!
  }

  nameOf(node: number): string {
    return this.#data.strings[this.#field(node, NAME)]!
  }

  bytesOf(node: number): number {
    return this.#field(node, SELF_SIZE)
  }

  /** Returns the path or URL of the file that defines a function or an object's class. */
  scriptOf(node: number): string | undefined {
    return this.#scripts.get(this.#scriptIds.get(node) ?? -1)
  }

  edgeCountOf(node: number): number {
    return this.#field(node, EDGE_COUNT)
  }

  forEachEdge(
    node: number,
    visit: (to: number, type: string, name: string, index: number) => void,
  ): void {
    const { edges, strings, snapshot } = this.#data
    for (let at = 3 * this.#firstEdge[node]!; at < 3 * this.#firstEdge[node + 1]!; at += 3) {
      const type = snapshot.meta.edge_types[0][edges[at]!]!
      const name = type === 'element' || type === 'hidden' ? '' : strings[edges[at + 1]!]!
      visit(edges[at + 2]! / this.#width, type, name, edges[at + 1]!)
    }
  }

  child(node: number, name: string): number | undefined {
    let found: number | undefined
    this.forEachEdge(node, (to, type, each) => {
      if (type === 'internal' && each === name) found = to
    })
    return found
  }

  #field(node: number, field: number): number {
    return this.#data.nodes[node * this.#width + field]!
  }
}

const [TYPE, NAME, SELF_SIZE, EDGE_COUNT] = [0, 1, 3, 4]
