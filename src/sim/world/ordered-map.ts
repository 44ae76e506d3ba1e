/**
 * A persistent ordered map from byte keys to byte values (a treap with path copying).
 *
 * Persistence makes a store's snapshots and durable state cost one reference each. Keys are strings with one character
 * per byte, so they sort in byte order. A node's priority is a hash of its key, so the shape depends only on the
 * content.
 */

import { fnv } from './seed.ts'

interface TreeNode {
  readonly key: string
  readonly value: Uint8Array
  readonly priority: number
  readonly left: Tree
  readonly right: Tree
}

/** The map; `undefined` is the empty one. Never changed in place. */
export type Tree = TreeNode | undefined

/** The maximum number of arguments in one call. */
const argumentsMax = 1024

export function keyOf(bytes: Uint8Array): string {
  // Three times as fast as a spread.
  const text = (part: Uint8Array): string => String.fromCharCode.apply(null, part as unknown as number[])
  if (bytes.length <= argumentsMax) return text(bytes)
  let out = ''
  for (let at = 0; at < bytes.length; at += argumentsMax) out += text(bytes.subarray(at, at + argumentsMax))
  return out
}

export function bytesOf(key: string): Uint8Array {
  const out = new Uint8Array(key.length)
  for (let i = 0; i < key.length; i++) out[i] = key.charCodeAt(i)
  return out
}

export function treeGet(tree: Tree, key: string): Uint8Array | undefined {
  let at = tree
  while (at !== undefined) {
    if (key === at.key) return at.value
    at = key < at.key ? at.left : at.right
  }
  return undefined
}

function node(from: TreeNode, left: Tree, right: Tree): TreeNode {
  return { key: from.key, value: from.value, priority: from.priority, left, right }
}

function split(tree: Tree, key: string): [Tree, Tree] {
  if (tree === undefined) return [undefined, undefined]
  if (tree.key < key) {
    const [low, high] = split(tree.right, key)
    return [node(tree, tree.left, low), high]
  }
  const [low, high] = split(tree.left, key)
  return [low, node(tree, high, tree.right)]
}

function join(left: Tree, right: Tree): Tree {
  if (left === undefined) return right
  if (right === undefined) return left
  if (left.priority > right.priority) return node(left, left.left, join(left.right, right))
  return node(right, join(left, right.left), right.right)
}

export function treePut(tree: Tree, key: string, value: Uint8Array): Tree {
  return put(tree, key, value, fnv(key))
}

function put(tree: Tree, key: string, value: Uint8Array, priority: number): TreeNode {
  if (tree === undefined) return { key, value, priority, left: undefined, right: undefined }
  if (key === tree.key) return { key, value, priority, left: tree.left, right: tree.right }
  if (priority > tree.priority) {
    // A node of this priority belongs here, and so the key is nowhere below.
    const [left, right] = split(tree, key)
    return { key, value, priority, left, right }
  }
  return key < tree.key
    ? node(tree, put(tree.left, key, value, priority), tree.right)
    : node(tree, tree.left, put(tree.right, key, value, priority))
}

export function treeDelete(tree: Tree, key: string): Tree {
  if (tree === undefined) return undefined
  if (key === tree.key) return join(tree.left, tree.right)
  if (key < tree.key) {
    const left = treeDelete(tree.left, key)
    return left === tree.left ? tree : node(tree, left, tree.right)
  }
  const right = treeDelete(tree.right, key)
  return right === tree.right ? tree : node(tree, tree.left, right)
}

/** Entries from `gte` up to `lt`, exclusive, in order or in reverse. */
export function* treeScan(
  tree: Tree,
  gte: string | undefined,
  lt: string | undefined,
  reverse: boolean,
): Generator<{ key: string; value: Uint8Array }> {
  const isEarly = ({ key }: TreeNode): boolean =>
    reverse ? lt !== undefined && key >= lt : gte !== undefined && key < gte
  const isLate = ({ key }: TreeNode): boolean =>
    reverse ? gte !== undefined && key < gte : lt !== undefined && key >= lt
  /** The stack of nodes still to visit. */
  const open: TreeNode[] = []
  let at = tree
  for (;;) {
    while (at !== undefined) {
      const early = isEarly(at)
      if (!early) open.push(at)
      at = early === reverse ? at.left : at.right
    }
    const next = open.pop()
    if (next === undefined || isLate(next)) return
    yield { key: next.key, value: next.value }
    at = reverse ? next.left : next.right
  }
}
