/**
 * Waits for a disk that has held data and is not at its path now.
 *
 * Invariant: the path is only read until it holds a writable disk of the node. It may be a bare mount point on the
 * system's disk, or hold the data of another owner.
 */

import { sleep } from '../../sdk/call/scope.ts'
import { identityAdvice } from '../../storage/engine/recovery/identity-file.ts'
import { type Disk, type DisksEnv, inspectDisk } from './inspect-disks.ts'

export interface DiskOwner {
  readonly clusterId: string
  readonly nodeId: string
}

const pollMs = 1000
const firstDiskMs = 10_000

/** Why the node cannot use the disk, with advice. Undefined if it can. `accept` is how to start with a replacement. */
export function absenceOf(disk: Disk, owner: DiskOwner, accept?: string): string | undefined {
  const returns = 'The disk is used again as soon as it is back'
  if (disk.state === 'failed') {
    // A disk without an identity does not know its owner, but the machine does.
    const complete = (): string => identityAdvice(disk.path, owner.clusterId, owner.nodeId)
    return `${disk.error.message.replace(identityAdvice(disk.path), complete)}. ${returns}`
  }
  if (disk.state === 'used' && (disk.clusterId !== owner.clusterId || disk.nodeId !== owner.nodeId)) {
    const other = disk.clusterId === owner.clusterId ? `node ${disk.nodeId}` : 'another cluster'
    return `the disk there belongs to ${other} and is left alone: mount the right one. ${returns}`
  }
  if (disk.problem !== undefined) return `it ${disk.problem}. ${returns}`
  if (disk.state === 'used') return undefined
  const replaced = accept
    ? `. Only if you have replaced it, use holdfast disk replace, or restart once with ${accept}`
    : ''
  return `it is empty or missing, so it may not be mounted: mount it. ${returns}${replaced}`
}

/** Resolves when the disk is back, and rejects when `signal` aborts. Until then, `absent.reason` is kept current. */
export async function awaitDisk(
  env: DisksEnv,
  owner: DiskOwner,
  absent: { readonly path: string; reason: string },
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    await sleep(env.clock, pollMs, signal)
    const reason = absenceOf(await inspectDisk(env, absent.path), owner)
    signal.throwIfAborted()
    if (reason === undefined) return
    absent.reason = reason
  }
}

/**
 * Gives the disks of an only member some time to be mounted, if none is there. Its meta directory may be an older copy, and
 * can catch up from their journal only before the node has started. The server could serve no object meanwhile anyway.
 */
export async function awaitFirstDisk(
  env: DisksEnv,
  known: readonly Disk[],
  say: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  const areAbsent = (disks: readonly Disk[]): boolean => disks.length > 0 && disks.every(({ state }) => state === 'new')
  if (areAbsent(known)) say(`no disk is mounted, so the start waits up to ${firstDiskMs / 1000} s for one`)
  const endMs = env.clock.monotonicMs() + firstDiskMs
  for (let disks = known; areAbsent(disks) && env.clock.monotonicMs() < endMs;) {
    await sleep(env.clock, pollMs, signal)
    disks = await Promise.all(known.map(({ path }) => inspectDisk(env, path)))
  }
}
