/**
 * Linearizability search for one register: the Wing and Gong algorithm with Lowe's memoization.
 *
 * Calls and returns form a linked list in time order. The search linearizes ("lifts") any legal call that precedes the
 * first return, and backtracks at a return whose call is not lifted. It never visits the same set of lifted operations
 * and state twice. An operation of unknown outcome has no return: it may be lifted at any point after its call, or
 * never.
 * Invariants: there is no recursion. Steps are limited, and reaching the limit is reported as `undecided`.
 */

import {
  emptyRegister,
  type Operation,
  registerName,
  type RegisterOp,
  type RegisterState,
  stepRegister,
} from './register.ts'

export interface Verdict {
  /** `undecided`: the steps ran out. */
  readonly outcome: 'linearizable' | 'violation' | 'undecided'
  readonly steps: number
  /** The longest legal order that the search found. */
  readonly longest: readonly Operation[]
}

/** One event of the list. */
interface Node {
  readonly operation: Operation
  /** Position of the operation. */
  readonly id: number
  /** For a call, its return. Undefined for an unknown outcome, and for a return. */
  readonly match: Node | undefined
  readonly isCall: boolean
  before: Node | undefined
  after: Node | undefined
}

interface Moment {
  readonly time: number
  readonly order: number
  readonly node: Node
}

/** Calls and returns in time order. Calls win ties, so operations that touch count as overlapping. */
function listOf(operations: readonly Operation[]): { head: Node; known: number } {
  const moments: Moment[] = []
  let known = 0
  for (const [id, operation] of operations.entries()) {
    const { call } = operation
    let match: Node | undefined
    if (operation.return !== undefined) {
      known++
      match = { operation, id, match: undefined, isCall: false, before: undefined, after: undefined }
      moments.push({ time: operation.return, order: operations.length + id, node: match })
    }
    const node: Node = { operation, id, match, isCall: true, before: undefined, after: undefined }
    moments.push({ time: call, order: id, node })
  }
  moments.sort((a, b) => a.time - b.time || a.order - b.order)
  const head: Node = {
    operation: { client: '', key: '', op: { kind: 'get' }, call: 0, return: 0, result: undefined },
    id: -1,
    match: undefined,
    isCall: false,
    before: undefined,
    after: undefined,
  }
  let last = head
  for (const { node } of moments) {
    last.after = node
    node.before = last
    last = node
  }
  return { head, known }
}

function unlink(node: Node): void {
  if (node.before !== undefined) node.before.after = node.after
  if (node.after !== undefined) node.after.before = node.before
}

function relink(node: Node): void {
  if (node.before !== undefined) node.before.after = node
  if (node.after !== undefined) node.after.before = node
}

/** Which operations are lifted. */
class Lifted {
  readonly #words: Uint32Array

  constructor(count: number) {
    this.#words = new Uint32Array((count + 31) >>> 5)
  }

  has(id: number): boolean {
    return ((this.#words[id >>> 5] as number) & (1 << (id & 31))) !== 0
  }

  flip(id: number): void {
    this.#words[id >>> 5] = (this.#words[id >>> 5] as number) ^ (1 << (id & 31))
  }

  copy(): Uint32Array {
    return this.#words.slice()
  }

  equals(other: Uint32Array): boolean {
    for (let i = 0; i < other.length; i++) if (other[i] !== this.#words[i]) return false
    return true
  }

  hash(seed: number): number {
    let hash = seed | 0
    for (let i = 0; i < this.#words.length; i++)
      hash = Math.imul(hash ^ (this.#words[i] as number), 0x01000193) ^ (hash >>> 15)
    return hash
  }
}

/** States by name, as small numbers. */
class States {
  readonly #ids = new Map<string, number>()

  idOf(state: RegisterState): number {
    const name = registerName(state)
    const known = this.#ids.get(name)
    if (known !== undefined) return known
    this.#ids.set(name, this.#ids.size)
    return this.#ids.size - 1
  }
}

interface Seen {
  readonly lifted: Uint32Array
  readonly state: number
}

class Memory {
  readonly #seen = new Map<number, Seen[]>()

  /** True when this is new. */
  add(lifted: Lifted, state: number): boolean {
    const hash = lifted.hash(Math.imul(state + 1, 0x9e3779b1))
    const bucket = this.#seen.get(hash)
    if (bucket === undefined) {
      this.#seen.set(hash, [{ lifted: lifted.copy(), state }])
      return true
    }
    if (bucket.some((seen) => seen.state === state && lifted.equals(seen.lifted))) return false
    bucket.push({ lifted: lifted.copy(), state })
    return true
  }
}

/** A lifted call and the state before it. */
interface Choice {
  readonly node: Node
  readonly state: RegisterState
  /** True if this choice had no alternative. */
  readonly free: boolean
}

/**
 * Finds a read or rejected write that is legal now and leaves the state unchanged. If any legal order exists, one
 * starts with this operation, so the search need not try others.
 */
function freeCall(head: Node, state: RegisterState): Node | undefined {
  for (let at = head.after; at?.isCall === true; at = at.after) {
    const { op, result } = at.operation
    const changesNothing = result !== undefined && (op.kind === 'get' || !result.ok)
    if (changesNothing && stepRegister(state, op, result) === state) return at
  }
  return undefined
}

function longer(longest: readonly Operation[], stack: readonly Choice[]): readonly Operation[] {
  return stack.length > longest.length ? stack.map((choice) => choice.node.operation) : longest
}

/** Replaces every value that no read or condition mentions. Such values are indistinguishable. */
const unread = '*'

/** A key for the effect of an unanswered operation, which may take effect at any time. */
function effectOf({ op }: Operation, told: ReadonlySet<string | undefined>): string {
  const value = 'value' in op && !told.has(op.value) ? unread : 'value' in op ? `=${op.value}` : ''
  const condition = op.kind === 'cas' || op.kind === 'delete' ? `${op.onVersion ?? ''}` : ''
  return `${op.kind} ${value} ${op.kind === 'cas' ? (op.onValue ?? '') : ''} ${condition}`
}

interface Problem {
  readonly operations: readonly Operation[]
  /** What each does, with `unread` for such values. */
  readonly ops: readonly RegisterOp[]
  /** By position: an operation that has to be lifted before this one; -1: none. */
  readonly after: Int32Array
}

/**
 * Prepares the operations for the search. Unanswered reads are dropped. Unanswered writes with the same effect are
 * lifted in call order: an earlier one can always replace a later one, so only their number matters.
 */
function problemOf(all: readonly Operation[]): Problem {
  const told = new Set<string | undefined>()
  for (const { op, result } of all) {
    if (op.kind === 'get') told.add(result?.value)
    if (op.kind === 'cas') told.add(op.onValue)
  }
  const operations = all
    .filter((operation) => operation.op.kind !== 'get' || operation.return !== undefined)
    .toSorted((a, b) => a.call - b.call)
  const after = new Int32Array(operations.length).fill(-1)
  const last = new Map<string, number>()
  for (const [id, operation] of operations.entries()) {
    if (operation.return !== undefined) continue
    const effect = effectOf(operation, told)
    after[id] = last.get(effect) ?? -1
    last.set(effect, id)
  }
  const ops = operations.map(({ op }) => ('value' in op && !told.has(op.value) ? { ...op, value: unread } : op))
  return { operations, ops, after }
}

/** Checks the operations of one key. */
export function checkRegister(all: readonly Operation[], stepsMax = 2_000_000): Verdict {
  const { operations, ops, after } = problemOf(all)
  const { head, known } = listOf(operations)
  const lifted = new Lifted(operations.length)
  const states = new States()
  const memory = new Memory()
  const stack: Choice[] = []
  let longest: readonly Operation[] = []
  let state = emptyRegister
  let left = known
  let steps = 0
  let at = head.after
  const lift = (node: Node, next: RegisterState, free: boolean): void => {
    stack.push({ node, state, free })
    state = next
    unlink(node)
    if (node.match === undefined) return
    unlink(node.match)
    left--
  }
  while (left > 0) {
    if (++steps > stepsMax) return { outcome: 'undecided', steps, longest: longer(longest, stack) }
    if (at === head.after) {
      const free = freeCall(head, state)
      if (free !== undefined) {
        lifted.flip(free.id)
        lift(free, state, true)
        at = head.after
        continue
      }
    }
    if (at?.isCall === true) {
      const earlier = after[at.id] as number
      if (earlier >= 0 && !lifted.has(earlier)) {
        at = at.after
        continue
      }
      const result = at.match === undefined ? undefined : at.operation.result
      const next = stepRegister(state, ops[at.id] as RegisterOp, result)
      lifted.flip(at.id)
      // An unanswered operation that would change nothing can be skipped.
      const idle = at.match === undefined && next === state
      if (next !== undefined && !idle && memory.add(lifted, states.idOf(next))) {
        lift(at, next, false)
        at = head.after
      } else {
        lifted.flip(at.id)
        at = at.after
      }
      continue
    }
    // A return whose call was not lifted, or the end of the list: the last choice was wrong.
    longest = longer(longest, stack)
    let back = stack.pop()
    while (back !== undefined) {
      state = back.state
      lifted.flip(back.node.id)
      if (back.node.match !== undefined) {
        relink(back.node.match)
        left++
      }
      relink(back.node)
      if (!back.free) break
      back = stack.pop()
    }
    if (back === undefined) return { outcome: 'violation', steps, longest }
    at = back.node.after
  }
  return { outcome: 'linearizable', steps, longest: stack.map((item) => item.node.operation) }
}
