/** The spawner process (see spawner.ts). It runs the programs that its parent asks for and ends with its parent. */

import { nameProcess } from '../process/name.ts'
import { type Child, type ChildEnd, type ChildRequest, runChild } from './child-run.ts'

/** Without `request`, an order to kill the child `id`. `end` comes only when no child runs. */
export type SpawnerOrder = { readonly id: number; readonly request?: ChildRequest } | 'end'

export interface SpawnerReply extends ChildEnd {
  readonly id: number
}

const children = new Map<number, Child>()

async function run(id: number, request: ChildRequest): Promise<void> {
  const child = runChild(request)
  children.set(id, child)
  const reply: SpawnerReply = { id, ...(await child.ended) }
  children.delete(id)
  // The send fails only when the parent is gone.
  process.send?.(reply, () => undefined)
}

nameProcess('hf-spawner')
process.on('message', (order: SpawnerOrder) => {
  if (order === 'end') process.exit(0)
  const { id, request } = order
  if (request === undefined) children.get(id)?.kill()
  else run(id, request).catch(() => process.exit(1))
})
process.on('disconnect', () => {
  for (const child of children.values()) child.kill()
  process.exit(0)
})
// A service manager signals the whole unit, and the parent may still need children while it stops.
process.on('SIGTERM', () => undefined)
