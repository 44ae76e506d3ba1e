/**
 * Reads a small text file whole: a configuration file, a profile or cluster.json.
 *
 * Invariant: memory and time are bounded, whatever the path names. Pipes are allowed, for `--config <(command)`.
 */

import { closeSync, constants, openSync, readSync } from 'node:fs'

export const smallFileBytesMax: number = 2 ** 20
const pipeTimeoutMs = 30_000
const pipePollMs = 10

/** The file exists and is readable, but its content cannot be a small text file. */
export class UnsuitableFile extends Error {}

/** Throws UnsuitableFile, or the error of the file system. */
export function readBounded(path: string, bytesMax: number = smallFileBytesMax): Buffer {
  // Without O_NONBLOCK, opening a FIFO that has no writer never returns.
  const file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
  const deadlineMs = performance.now() + pipeTimeoutMs
  const buffer = Buffer.allocUnsafe(bytesMax + 1)
  try {
    for (let length = 0; length < buffer.length;) {
      if (performance.now() > deadlineMs) throw new UnsuitableFile(`it did not end within ${pipeTimeoutMs / 1000} s`)
      try {
        const count = readSync(file, buffer, length, buffer.length - length, null)
        if (count === 0) return buffer.subarray(0, length)
        length += count
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pipePollMs)
      }
    }
    throw new UnsuitableFile(`it is larger than the limit of ${bytesMax / 2 ** 20} MiB`)
  } finally {
    closeSync(file)
  }
}

/** Windows PowerShell writes UTF-16. Without a byte order mark, the zero byte of the first ASCII character shows it. */
function encodingOf([first, second]: Buffer): string {
  if ((first === 0xfe && second === 0xff) || first === 0) return 'utf-16be'
  return (first === 0xff && second === 0xfe) || second === 0 ? 'utf-16le' : 'utf-8'
}

function decode(bytes: Buffer): string | undefined {
  try {
    return new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes)
  } catch {
    return undefined
  }
}

/** The text without its byte order mark. Throws UnsuitableFile, or the error of the file system. */
export function readSmallFile(path: string): string {
  return decodeText(readBounded(path))
}

/** Throws UnsuitableFile. */
export function decodeText(bytes: Buffer): string {
  const text = decode(bytes)
  if (text === undefined || text.includes('\0')) {
    throw new UnsuitableFile('it is not UTF-8 or UTF-16 text: save it as UTF-8')
  }
  return text
}

/** True for the error of a path that does not exist. */
export function isMissingFile(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException
  return code === 'ENOENT' || code === 'ENOTDIR'
}
