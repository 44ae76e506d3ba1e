/**
 * Performance settings that must be in a node's environment when its process starts. `holdfast up`
 * (main/local/node-process.ts) and bin/holdfast both use them. This file has no imports, because bin/holdfast loads it
 * before every node start.
 */

export type NodeKind = 'meta' | 'storage' | 'gateway' | 'replicator'

const memoryLimit = process.constrainedMemory()
/** V8 sizes its heap by a container's memory limit. Under a small one, a larger heap would get the process killed. */
const unlessLimited = (flags: readonly string[]): readonly string[] =>
  memoryLimit > 0 && memoryLimit <= 2 ** 30 ? [] : flags

/**
 * Doubles V8's young generation. A meta leader allocates 36 KB per put, and objects that waited for a sync were
 * promoted. Puts with 1 KiB of metadata rose from 5,769 to 6,219/s with 64 clients, and from 6,747 to 7,774/s with 256
 * (medians of 7 rounds). Four times the default gained less, because it no longer fits the CPU cache.
 */
const v8Flags: readonly string[] = ['--max-semi-space-size=32']
/** The default of Node 20. That of Node 24 takes up to 96 MiB more. */
const clientV8Flags: readonly string[] = unlessLimited(['--max-semi-space-size=16'])

/**
 * V8 flags of every long-running process. NODE_OPTIONS does not allow them, so they are arguments of Node.js, and
 * bin/holdfast repeats them.
 */
export const heapFlags: readonly string[] = unlessLimited([
  // No full collection runs below this size. Node 24 would run several during a start, and then one for every few
  // megabytes that a small heap grows.
  '--initial-old-space-size=96',
  // The reducer discards optimized code in any pause of 8 s. drivers/system/idle-memory.ts waits longer.
  '--no-memory-reducer',
])

/** With libuv's default of 4 threads, bulk reads delay the syncs that acknowledgements wait for. */
const ioThreads = '16'

/**
 * glibc gives each thread an arena, up to eight for each core, and each keeps the memory of its busiest moment. On two
 * cores, a meta node held 33 MiB of free memory in them. bin/holdfast repeats the value.
 */
const mallocArenas = '2'

/** Huge pages for write buffers: see src/drivers/fs/aligned-memory.ts. */
const hugePages = 'glibc.malloc.hugetlb=1'

/**
 * The variables to start a node with, given the operator's own `environment`. The operator's settings win: in NODE_OPTIONS
 * and GLIBC_TUNABLES the last value of a setting counts, so the defaults go first.
 */
export function nodeSettings(
  kind: NodeKind,
  environment: Readonly<Record<string, string | undefined>>,
): Record<string, string> {
  const own = (name: string): string[] => [environment[name] ?? ''].filter((value) => value !== '')
  return {
    NODE_OPTIONS: [...(kind === 'meta' || kind === 'storage' ? v8Flags : clientV8Flags), ...own('NODE_OPTIONS')].join(
      ' ',
    ),
    UV_THREADPOOL_SIZE: own('UV_THREADPOOL_SIZE')[0] ?? ioThreads,
    MALLOC_ARENA_MAX: own('MALLOC_ARENA_MAX')[0] ?? mallocArenas,
    ...(kind === 'storage' ? { GLIBC_TUNABLES: [hugePages, ...own('GLIBC_TUNABLES')].join(':') } : {}),
  }
}

/**
 * Shell commands that export `settings`, quoted against expansion.
 * @public Used by bin/holdfast.
 */
export function shellExports(settings: Readonly<Record<string, string>>): string {
  return Object.entries(settings)
    .map(([name, value]) => `export ${name}='${value.replaceAll("'", "'\\''")}'`)
    .join('\n')
}
