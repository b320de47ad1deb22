/** An item's place in a `LinkedList`. */
export interface ListNode<T> {
  readonly item: T
  previous: ListNode<T> | undefined
  next: ListNode<T> | undefined
}

/**
 * A queue that adds at either end, and removes anywhere, in constant time. Draining a long array or `Set` from the
 * front takes quadratic time in V8: `shift` moves the whole array, and a `Set` finds its first item by skipping the
 * deleted ones.
 */
export class LinkedList<T> {
  size = 0
  #head: ListNode<T> | undefined
  #tail: ListNode<T> | undefined

  get first(): T | undefined {
    return this.#head?.item
  }

  push(item: T): ListNode<T> {
    return this.#link({ item, previous: this.#tail, next: undefined })
  }

  unshift(item: T): ListNode<T> {
    return this.#link({ item, previous: undefined, next: this.#head })
  }

  /** Removes a node of this list. Returns false if it was already removed. */
  remove(node: ListNode<T>): boolean {
    const { previous, next } = node
    if (previous === undefined && node !== this.#head) return false
    if (previous === undefined) this.#head = next
    else previous.next = next
    if (next === undefined) this.#tail = previous
    else next.previous = previous
    node.previous = node.next = undefined
    this.size--
    return true
  }

  shift(): T | undefined {
    const head = this.#head
    if (head !== undefined) this.remove(head)
    return head?.item
  }

  /** Yields the items in order. Do not remove any meanwhile. */
  *[Symbol.iterator](): Iterator<T> {
    for (let node = this.#head; node !== undefined; node = node.next) yield node.item
  }

  #link(node: ListNode<T>): ListNode<T> {
    if (node.previous === undefined) this.#head = node
    else node.previous.next = node
    if (node.next === undefined) this.#tail = node
    else node.next.previous = node
    this.size++
    return node
  }
}
