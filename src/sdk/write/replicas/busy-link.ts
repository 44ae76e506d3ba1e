/**
 * Decides which chunks are relayed within one site. Behind a floating address, one gateway takes all uploads, and its
 * link would carry each byte twice.
 *
 * While sends queue, the bytes go to the targets on this machine, and to as many others as a majority needs. The rest pull
 * them. So the write concern `quorum` waits for no pull, unless a target fails.
 *
 * Busy cores make sends queue too, and a relay would only add work. But they also slow the sends to this machine.
 */

import { majority } from '../../../model/limits.ts'
import type { Target } from '../../transport/target.ts'
import { largePutBytes } from '../../transport/transfers.ts'
import { ChunkRelay, type RelayDeps } from '../../wan/relay.ts'
import type { ReadPace } from './read-pace.ts'

export interface BusyLink extends RelayDeps {
  readonly isLocal: (target: Target) => boolean
  readonly pace: ReadPace
  /** In monotonic time. Set after a failed pull, because the nodes may not reach each other. */
  pausedUntilMs?: number
  /** The simulator's links are never full, so it decides instead. */
  readonly isFull?: (() => boolean) | undefined
}

/** A put that takes longer than this to arrive has waited. Without a local target, a shorter wait proves nothing. */
const queuedMs = { compared: 50, alone: 250 }
/** On busy cores, TLS makes a send to another machine up to twice as slow as a local one. */
const slowerMin = 4
/** A node that is this much slower than another has a slow link of its own. No other must wait to pull from it. */
const unevenMax = 8
const pauseMs = 10_000

function isFull(link: BusyLink, targets: readonly Target[], bytes: number): boolean {
  const { clock, uploads, isLocal, pausedUntilMs = 0 } = link
  if (bytes < largePutBytes || clock.monotonicMs() < pausedUntilMs) return false
  const local = targets.find(isLocal)
  const remote = targets.filter((target) => !isLocal(target))
  const times = remote.map((target) => uploads.msPerByte(target))
  const leastMs = Math.max(
    local === undefined ? 0 : slowerMin * uploads.msPerByte(local),
    Math.max(...times) / unevenMax,
  )
  const waitMs = (target: Target): number => (uploads.queuedBytes(target) + bytes) * uploads.msPerByte(target)
  return (
    times.every((msPerByte) => msPerByte > leastMs) &&
    remote.some((target) => waitMs(target) >= (local === undefined ? queuedMs.alone : queuedMs.compared))
  )
}

/** Undefined if all targets get the bytes from the client. */
export function relayOver(
  link: BusyLink | undefined,
  targets: readonly Target[],
  bytes: number,
): ChunkRelay | undefined {
  if (link === undefined) return undefined
  if (bytes >= largePutBytes) link.pace.isActive = false
  if (!(link.isFull?.() ?? isFull(link, targets, bytes))) return undefined
  const remote = targets.filter((target) => !link.isLocal(target))
  const needed = majority(targets.length) - (targets.length - remote.length)
  // The relay sends the bytes to one of its targets.
  const relayed = remote.slice(Math.max(0, needed - 1))
  if (relayed.length < 2) return undefined
  const onNotPulled = (): void => void (link.pausedUntilMs = link.clock.monotonicMs() + pauseMs)
  const onUploaded = (beganMs: number): void => link.pace.speed.arrived(bytes, beganMs, link.clock.monotonicMs())
  link.pace.isActive = true
  return new ChunkRelay({ ...link, onNotPulled, onUploaded }, new Set(relayed.map(({ disk }) => disk)))
}
