/**
 * Makes glibc return its free memory to the system, through an optional native package.
 *
 * By itself, glibc returns only the end of a heap. One small allocation there keeps all that a load has used. A low
 * MALLOC_MMAP_THRESHOLD_ avoids that too, but makes large transfers much dearer.
 */

let loaded: Promise<(() => void) | undefined> | undefined

async function load(): Promise<() => void> {
  const { default: ffi } = await import('ffi-rs')
  ffi.open({ library: 'libc', path: 'libc.so.6' })
  const { I32, U64 } = Reflect.get(ffi, 'DataType')
  return () =>
    void ffi.load({ library: 'libc', funcName: 'malloc_trim', retType: I32, paramsType: [U64], paramsValue: [0] })
}

/** Resolves to false without the package or glibc. It blocks for about 0.2 ms for each MiB that it returns. */
export async function trimMalloc(): Promise<boolean> {
  loaded ??= load().catch(() => undefined)
  const trim = await loaded
  trim?.()
  return trim !== undefined
}
