/**
 * Decides which chunks are relayed within one site. Behind a floating address, one gateway takes all uploads, and its
 * link would carry each byte twice.
 *
 * While sends queue, the bytes go to the targets on this machine, and to as many others as a majority needs. The rest pull
 * them. So the write concern `quorum` waits for no pull, unless a target fails.
 */

import { majority } from '../../../model/limits.ts'
import type { Target } from '../../transport/target.ts'
import { largePutBytes } from '../../transport/transfers.ts'
import { ChunkRelay, type RelayDeps } from '../../wan/relay.ts'

export interface BusyLink extends RelayDeps {
  readonly isLocal: (target: Target) => boolean
}

/** Undefined if all targets get the bytes from the client. */
export function relayOver(
  link: BusyLink | undefined,
  targets: readonly Target[],
  bytes: number,
): ChunkRelay | undefined {
  if (link === undefined || bytes < largePutBytes || !link.uploads.isQueued) return undefined
  const remote = targets.filter((target) => !link.isLocal(target))
  const needed = majority(targets.length) - (targets.length - remote.length)
  // The relay sends the bytes to one of its targets.
  const relayed = remote.slice(Math.max(0, needed - 1))
  return relayed.length < 2 ? undefined : new ChunkRelay(link, new Set(relayed.map(({ disk }) => disk)))
}
