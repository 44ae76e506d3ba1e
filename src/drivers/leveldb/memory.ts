/** The sizes of a store's write buffer, block caches and tables. */

const MiB = 1024 * 1024

/**
 * The soak sets `on`, because it can tell a leak from a buffer only when the buffer is full. The ageing test sets `tiny`, for
 * the smallest write buffer and tables that LevelDB accepts.
 */
const smallVariable = 'HOLDFAST_SMALL_LEVELDB'

export interface MemoryOptions {
  readonly cacheSize: number
  readonly writeBufferSize: number
  readonly maxFileSize?: number
}

export function memoryOptions(writeBufferBytes: number = 8 * MiB): MemoryOptions {
  switch (process.env[smallVariable]) {
    case 'tiny':
      return { cacheSize: MiB, writeBufferSize: 64 * 1024, maxFileSize: MiB }
    case 'on':
      return { cacheSize: MiB, writeBufferSize: Math.min(MiB, writeBufferBytes) }
    default:
      return { cacheSize: 16 * MiB, writeBufferSize: writeBufferBytes }
  }
}

/** The cache of tables/reader.ts, which bypasses that of LevelDB. */
export function verifiedBlockBytesMax(): number {
  return memoryOptions().cacheSize > MiB ? 32 * MiB : MiB
}

/** For a thread that inherits no variables. */
export function memoryVariables(): Record<string, string> {
  return { [smallVariable]: process.env[smallVariable] ?? '' }
}
