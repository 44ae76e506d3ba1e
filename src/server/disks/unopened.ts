/** Finds the disks of a running machine that are not open. A storage node is ready without them. */

import { diskCommand } from '../../model/disks/name.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ListedDisk } from '../../sdk/disks/types.ts'

interface OwnNode {
  readonly id: string
  readonly disks: readonly string[]
}

export interface UnopenedDisk {
  readonly path: string
  readonly reason: string
  readonly advice: string
}

/** The leader may not have the first report of a node that has just started. */
const reportMs = 5000
const pollMs = 500

/** A disk that is still being opened is listed as `ok`, with a reason. */
function isOpen({ usage, state, reason }: ListedDisk): boolean {
  return usage !== null && (state !== 'ok' || reason === '')
}

function adviceFor(disk: ListedDisk | undefined): string {
  if (disk?.state !== 'failed') return 'Wait until "holdfast disk ls" shows it as ok, or see "holdfast status".'
  const dead = `If the drive is dead, mount a new one there and run ${diskCommand('replace', disk.number || disk)}.`
  return `Fix the cause, and run ${diskCommand('activate', disk.number || disk)} if it stays failed. ${dead}`
}

function unopenedOf({ id, disks }: OwnNode, listed: readonly ListedDisk[]): UnopenedDisk[] {
  return disks.flatMap((path) => {
    // A replaced disk can still be listed at the path of its successor.
    const found = listed.filter((disk) => disk.node === id && disk.path === path)
    if (found.some(isOpen)) return []
    const newest = found.at(-1)
    return { path, reason: newest?.reason || 'its storage node has not reported it', advice: adviceFor(newest) }
  })
}

/** `list` asks the leader for all disks. */
export async function findUnopened(
  clock: Pick<Clock, 'after' | 'monotonicMs'>,
  nodes: readonly OwnNode[],
  list: () => Promise<ListedDisk[]>,
): Promise<UnopenedDisk[]> {
  const endMs = clock.monotonicMs() + reportMs
  for (;;) {
    const listed = await list()
    const unopened = nodes.flatMap((node) => unopenedOf(node, listed))
    if (unopened.length === 0 || clock.monotonicMs() >= endMs) return unopened
    await new Promise<void>((resolve) => clock.after(pollMs, resolve))
  }
}
