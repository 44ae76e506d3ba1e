/**
 * Page-aligned memory for direct I/O, in huge pages where available. The kernel passes memory to a disk page by page,
 * so 4 MiB is a thousand segments, or two with huge pages. On a virtual disk that doubled the measured copy rate.
 *
 * Node cannot request huge pages. With transparent huge pages set to `always`, all large allocations get them. With
 * `madvise`, glibc requests them if GLIBC_TUNABLES says so. This file therefore over-allocates from glibc and uses the
 * part that starts at a huge page boundary.
 *
 * Invariant: the returned memory is always page-aligned.
 */

import { closeSync, openSync, readSync } from 'node:fs'

export const hugePageBytes: number = 2 * 1024 * 1024
/** Longer than the line in /proc/thread-self/syscall. */
const lineBytes = 256

/** The virtual address of `memory`, if the system reveals it. */
export type AddressOf = (memory: ArrayBuffer) => number | undefined

/** Reads /proc/thread-self/syscall into `memory`. The line shows this read's arguments: fd, address and length. */
export const addressByLinux: AddressOf = (memory) => {
  const line = Buffer.from(memory, 0, lineBytes)
  let fd: number | undefined
  try {
    fd = openSync('/proc/thread-self/syscall', 'r')
    const told = line.toString('latin1', 0, readSync(fd, line, 0, lineBytes, 0))
    const [, file, address, length] = told.split(' ').map(Number)
    return file === fd && length === lineBytes && Number.isSafeInteger(address) ? address : undefined
  } catch {
    return undefined
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}

/** `size` zero bytes aligned to a huge page. Undefined if `size` is smaller than one or the address is unknown. */
export function hugeMemory(size: number, addressOf: AddressOf = addressByLinux): Uint8Array | undefined {
  if (size < hugePageBytes) return undefined
  const memory = new ArrayBuffer(size + hugePageBytes)
  const address = addressOf(memory)
  if (address === undefined) return undefined
  new Uint8Array(memory, 0, lineBytes).fill(0)
  return new Uint8Array(memory, hugePageBytes - (address % hugePageBytes), size)
}

/** `size` page-aligned bytes. V8 maps resizable buffers in whole pages; callers verify that with a trial read. */
export function alignedMemory(size: number): Uint8Array {
  return hugeMemory(size) ?? new Uint8Array(new ArrayBuffer(size, { maxByteLength: size }), 0, size)
}
