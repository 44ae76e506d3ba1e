/**
 * Makes glibc return its free memory to the system, through the optional native package ffi-rs.
 *
 * By itself, glibc returns only the end of a heap. One small allocation there keeps all that a load has used. A low
 * MALLOC_MMAP_THRESHOLD_ avoids that too, but makes large transfers much dearer.
 */

import { createRequire } from 'node:module'

interface Ffi {
  readonly DataType: Readonly<Record<'I32' | 'U64', number>>
  open(library: object): void
  load(call: object): unknown
}

let trim: (() => void) | null | undefined

function load(): (() => void) | null {
  try {
    // The package's own loader makes a process report, which waits for every thread and resolves the name of every peer.
    const ffi = createRequire(import.meta.url)(`@yuuang/ffi-rs-${process.platform}-${process.arch}-gnu`) as Ffi
    ffi.open({ library: 'libc', path: 'libc.so.6' })
    const { I32, U64 } = ffi.DataType
    const call = { library: 'libc', funcName: 'malloc_trim', retType: I32, paramsType: [U64], paramsValue: [0] }
    const run = (): void => void ffi.load({ ...call, freeResultMemory: false })
    run()
    return run
  } catch {
    return null
  }
}

/** False without the package or glibc. It blocks for about 0.2 ms for each MiB that it returns. */
export function trimMalloc(): boolean {
  if (trim === undefined) trim = load()
  else trim?.()
  return trim !== null
}
