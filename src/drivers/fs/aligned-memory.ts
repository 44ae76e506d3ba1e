/**
 * Memory for transfers past the page cache: it begins with a page, and lies in huge pages where the system gives them.
 *
 * Why: a disk is handed such memory page by page, so 4 MiB are a thousand pieces in several requests, or two in one. On a virtual disk that
 * was measured to double what it copies in a second (bench/README.md, "Huge pages").
 *
 * Node cannot ask for huge pages. Where transparent huge pages are `always` there, all large memory gets them; where they are given on
 * request (`madvise`), glibc asks for what it allocates when GLIBC_TUNABLES tells it to. So large memory comes from glibc, with room
 * to spare, of which the part that begins with a huge page is used.
 *
 * Invariant: what is given out begins with a page, whatever the system tells or does not.
 */

import { closeSync, openSync, readSync } from 'node:fs'

export const hugePageBytes: number = 2 * 1024 * 1024
/** More than the line that Linux tells of a system call. */
const lineBytes = 256

/** Where `memory` begins in this process; undefined where the system does not tell. */
export type AddressOf = (memory: ArrayBuffer) => number | undefined

/** Linux tells a thread the arguments of the system call that it is in: of this read, the file, where it goes to, and its length. */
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

/** `size` bytes of zeros that begin with a huge page; undefined for less than one, and where it cannot be told where one begins. */
export function hugeMemory(size: number, addressOf: AddressOf = addressByLinux): Uint8Array | undefined {
  if (size < hugePageBytes) return undefined
  const memory = new ArrayBuffer(size + hugePageBytes)
  const address = addressOf(memory)
  if (address === undefined) return undefined
  new Uint8Array(memory, 0, lineBytes).fill(0)
  return new Uint8Array(memory, hugePageBytes - (address % hugePageBytes), size)
}

/** `size` bytes that begin with a page: V8 maps memory that may be resized by whole ones. Whoever relies on that tries it first. */
export function alignedMemory(size: number): Uint8Array {
  return hugeMemory(size) ?? new Uint8Array(new ArrayBuffer(size, { maxByteLength: size }), 0, size)
}
