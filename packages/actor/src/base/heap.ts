/** A binary min-heap: O(log n) in and out. Items with equal keys come out in insertion order. */
export class Heap<T> {
  readonly #nodes: Node<T>[] = []
  readonly #onMove: ((item: T, index: number) => void) | undefined
  #insertionCount = 0

  /** `onMove` reports each new index of an item, for `removeAt`; -1 once the item is removed. */
  constructor(onMove?: (item: T, index: number) => void) {
    this.#onMove = onMove
  }

  get size(): number {
    return this.#nodes.length
  }

  get first(): T | undefined {
    return this.#nodes[0]?.item
  }

  items(): T[] {
    return this.#nodes.map(({ item }) => item)
  }

  /** `order` decides between equal keys. Pass it for all items or for none. */
  push(item: T, key: number, order: number = this.#insertionCount++): void {
    const node = { item, key, order }
    this.#setNode(this.#siftUp(this.size, node), node)
  }

  removeAt(index: number): T | undefined {
    const removed = this.#nodes[index]
    if (removed === undefined) return undefined
    const last = this.#nodes.pop() as Node<T>
    // The last node fills the hole, and moves up or down from there.
    if (last !== removed) this.#setNode(this.#siftDown(this.#siftUp(index, last), last), last)
    this.#onMove?.(removed.item, -1)
    return removed.item
  }

  /** Moves the hole at `at` up until `node` fits, and returns its index. */
  #siftUp(at: number, node: Node<T>): number {
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!comesBefore(node, this.#nodes[parent] as Node<T>)) break
      this.#setNode(at, this.#nodes[parent] as Node<T>)
      at = parent
    }
    return at
  }

  /** Moves the hole down until `node` fits, and returns its index. */
  #siftDown(at: number, node: Node<T>): number {
    const nodes = this.#nodes
    for (let child = 2 * at + 1; child < nodes.length; child = 2 * at + 1) {
      const right = nodes[child + 1]
      if (right !== undefined && comesBefore(right, nodes[child] as Node<T>)) child++
      if (!comesBefore(nodes[child] as Node<T>, node)) break
      this.#setNode(at, nodes[child] as Node<T>)
      at = child
    }
    return at
  }

  #setNode(index: number, node: Node<T>): void {
    this.#nodes[index] = node
    this.#onMove?.(node.item, index)
  }
}

interface Node<T> {
  readonly item: T
  readonly key: number
  readonly order: number
}

function comesBefore(one: Node<unknown>, other: Node<unknown>): boolean {
  return one.key < other.key || (one.key === other.key && one.order < other.order)
}
