/**
 * The most resident memory that each kind of process may take in a soak, in MiB: the sum of its heap and its buffers.
 * The numbers repeat those of the source on purpose, so that a larger buffer does not raise a ceiling unnoticed.
 */

/** Node.js, its libraries and compiled code. docs/PERFORMANCE.md has about 120 MiB for a new store, with its heap. */
const runtime = 96
/** `--initial-old-space-size`. No full collection runs below it. */
export const oldHeapMiB = 96
/** src/wire/byte-pool.ts */
const pool = 32
/** V8's young generation takes up to three times `--max-semi-space-size`. */
const base = (semiSpace: number): number => runtime + oldHeapMiB + 3 * semiSpace + pool

/** Two write buffers and a cache, with HOLDFAST_SMALL_LEVELDB. */
const levelDb = 3
/** The cached and the uncommitted entries. */
const raft = 32 + 16
/** The arena, and the index with its thread. */
const disk = 64 + 12 + levelDb
/** The SDK's uploads, late replicas and downloads. */
const transfers = 24 + 32 + 64
/** The sources of a stripe that is decoded. */
const decoding = 48
/** A memory table, the memory of a merge, and the cached blocks. */
const volume = 32 + 72 + 32
const smallObjects = 16
/** Two packs, before and after their encryption. */
const packs = 4 * 16

export const memoryCeilings: Readonly<Record<string, number>> = {
  server: base(32),
  console: base(16),
  meta: base(32) + raft + levelDb,
  storage: base(32) + 2 * disk,
  s3: base(16) + transfers + decoding + smallObjects,
  replicator: base(16) + transfers + decoding,
  archiver: base(16) + transfers + decoding + packs,
  nbd: base(16) + transfers + volume,
}
