/** A node or gateway of `holdfast up`, which runs in a child process or, with --single, in this process. */

import { join } from 'node:path'
import type { NodeKind } from '../node/node-settings.ts'
import { EmbeddedNode } from './embedded-node.ts'
import { NodeProcess } from './node-process.ts'
import type { UpPlan } from './up-plan.ts'

export type LocalNode = NodeProcess | EmbeddedNode

/** Starts `holdfast ARGS`. Throws the filesystem's error if the log cannot be written. */
export function startNode({ dir, single }: UpPlan, id: string, kind: NodeKind, args: readonly string[]): LocalNode {
  return new (single === true ? EmbeddedNode : NodeProcess)(id, kind, args, join(dir, 'logs'))
}

/** Sends SIGTERM, and SIGKILL after `timeoutMs`. */
export async function stopLocalNode(node: LocalNode, timeoutMs: number): Promise<void> {
  node.signal('SIGTERM')
  const timer = setTimeout(() => node.signal('SIGKILL'), timeoutMs)
  await node.ended
  clearTimeout(timer)
}

/** Why the node did not start. */
export function startFailureOf(node: LocalNode): string {
  const why = node.lastLine().replace(/^holdfast: /, '')
  return `did not start (${node.exitReason}): ${why || `see ${node.logPath}`}`
}
