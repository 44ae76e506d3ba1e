/** The sizes of a store's write buffer and block caches. */

const MiB = 1024 * 1024

/** Set by the soak, which can tell a leak from a buffer only when the buffer is full. */
const smallVariable = 'HOLDFAST_SMALL_LEVELDB'

export function memoryOptions(writeBufferBytes: number = 8 * MiB): { cacheSize: number; writeBufferSize: number } {
  return process.env[smallVariable] === 'on'
    ? { cacheSize: MiB, writeBufferSize: Math.min(MiB, writeBufferBytes) }
    : { cacheSize: 16 * MiB, writeBufferSize: writeBufferBytes }
}

/** The cache of tables/reader.ts, which bypasses that of LevelDB. */
export function verifiedBlockBytesMax(): number {
  return process.env[smallVariable] === 'on' ? MiB : 32 * MiB
}

/** For a thread that inherits no variables. */
export function memoryVariables(): Record<string, string> {
  return { [smallVariable]: process.env[smallVariable] ?? '' }
}
