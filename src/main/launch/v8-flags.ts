/** The V8 flags that a long-running process changes. Those that it starts with are in node/node-settings.ts. */

import { createRequire } from 'node:module'
import type * as V8 from 'node:v8'

function setFlags(flags: string): void {
  // Short commands do not load this module.
  const v8 = createRequire(import.meta.url)('node:v8') as typeof V8
  v8.setFlagsFromString(flags)
}

/**
 * V8 has already set up the heap with these flags. If they stayed set, it would reject the code caches of Node's own
 * modules, and would give each worker thread a heap of the same size.
 */
export function resetHeapFlags(): void {
  setFlags('--initial-old-space-size=0 --max-semi-space-size=0 --memory-reducer')
}

let pretenures = true

/**
 * When many requests wait at once, V8 concludes that their objects live long, and from then on allocates them in the old
 * generation. There they keep the garbage of every later request alive until a full collection.
 */
export function stopPretenuring(): void {
  pretenures = false
  setFlags('--no-allocation-site-pretenuring')
}

/** Runs `save` with the flags that the next process has when it loads its code cache. Use it before the functions below. */
export function withStartFlags(save: () => void): void {
  if (!pretenures) setFlags('--allocation-site-pretenuring')
  save()
  if (!pretenures) stopPretenuring()
}

const hasMidTier = Number.parseInt(process.versions.node, 10) >= 24

/** Suits a store with few requests. The flags concern V8's mid-tier compiler, which Node 20 and 22 do not use. */
export function optimizeEarly(): void {
  if (!hasMidTier) return
  // The defaults are 400 and 500 calls. At 10 requests a second, this saves a tenth of the CPU time from about the
  // 150th request on, and costs as much before. With 25 calls, compiling took most of the gain.
  setFlags('--invocation-count-for-maglev=100 --minimum-invocations-after-ic-update=100')
}

/** Shared code sees more than the default of four shapes at one place. */
export function allowMoreShapes(): void {
  if (hasMidTier) setFlags('--max-valid-polymorphic-map-count=10')
}

/**
 * Baseline code takes less time to compile than to hand to another thread, and so does freeing the memory of a mid-tier
 * job. A process with few requests keeps compiling for a long time.
 */
export function keepShortJobsOnThread(): void {
  if (hasMidTier) setFlags('--no-concurrent-sparkplug --no-maglev-destroy-on-background')
}

/** Few young objects survive, so helper threads cost more than they save, above all when processes share busy cores. */
export function scavengeOnOneThread(): void {
  setFlags('--no-parallel-scavenge')
}
