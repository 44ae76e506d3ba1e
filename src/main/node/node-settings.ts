/**
 * The settings that a node needs for its normal speed and that can be given only when its process starts.
 *
 * `holdfast up` (main/local/node-process.ts) and the `holdfast` command (bin/holdfast) both take them from here. The command loads this
 * file before every start of a node, so it imports nothing.
 */

export type NodeKind = 'meta' | 'storage'

/**
 * Twice the usual room for young objects, so that V8 does not promote the objects that wait for a sync.
 * Measured in bench/README.md, "What V8 is told".
 */
const v8Flags: readonly string[] = ['--max-semi-space-size=32']

/** With libuv's default of 4 threads, bulk reads delay the syncs that acknowledgements wait for. */
const ioThreads = '16'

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
    NODE_OPTIONS: [...v8Flags, ...own('NODE_OPTIONS')].join(' '),
    UV_THREADPOOL_SIZE: own('UV_THREADPOOL_SIZE')[0] ?? ioThreads,
    ...(kind === 'storage' ? { GLIBC_TUNABLES: [hugePages, ...own('GLIBC_TUNABLES')].join(':') } : {}),
  }
}

/**
 * Shell commands that export `settings`. The values are quoted, so the shell expands nothing in them.
 *
 * @public Used by bin/holdfast.
 */
export function shellExports(settings: Readonly<Record<string, string>>): string {
  return Object.entries(settings)
    .map(([name, value]) => `export ${name}='${value.replaceAll("'", "'\\''")}'`)
    .join('\n')
}
