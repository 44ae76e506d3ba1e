/** CRC32C from an optional native package. */

export type Crc32 = (bytes: Uint8Array, before: number) => number

let loaded: Promise<Crc32 | undefined> | undefined

/** The package throws on import if it is missing or does not support the platform. */
export function nativeCrc32c(): Promise<Crc32 | undefined> {
  loaded ??= import('@node-rs/crc32').then(
    ({ crc32c }) => crc32c,
    () => undefined,
  )
  return loaded
}
