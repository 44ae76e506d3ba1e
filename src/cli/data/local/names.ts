/**
 * File names and command-line arguments that may not be UTF-8.
 *
 * Node decodes every invalid byte as U+FFFD, so different names become one string. Here an invalid byte 0xNN becomes the
 * lone surrogate U+DCNN instead. That is reversible, and no object key can contain a lone surrogate.
 */

import { isUtf8 } from 'node:buffer'
import { readFileSync } from 'node:fs'
import { StoreError } from '../../../model/errors.ts'
import { quote } from '../../../model/names.ts'
import { showName } from '../../format.ts'

const escapeBase = 0xdc00
const escapedByte = /([\udc80-\udcff])/gu

/** Decodes a name without loss. */
export function decodeName(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString()
  let name = ''
  for (let at = 0; at < bytes.length;) {
    const length = [1, 2, 3, 4].find((count) => isUtf8(bytes.subarray(at, at + count)))
    if (length === undefined) name += String.fromCharCode(escapeBase + bytes.readUInt8(at))
    else name += bytes.toString('utf8', at, at + length)
    at += length ?? 1
  }
  return name
}

/** The bytes of a name. Every path goes through this function on its way to `node:fs`. */
export function encodeName(name: string): Buffer {
  if (name.isWellFormed()) return Buffer.from(name)
  const parts = name.split(escapedByte)
  return Buffer.concat(
    parts.map((part, at) => (at % 2 ? Buffer.of(part.charCodeAt(0) - escapeBase) : Buffer.from(part))),
  )
}

/** A name for the terminal, with control characters escaped and invalid bytes as `\xff`. */
export function showPath(name: string): string {
  return showName(name).replace(escapedByte, (char) => `\\x${(char.charCodeAt(0) - escapeBase).toString(16)}`)
}

/** A name in quotes for a message, with invalid bytes as `\xff`. */
export function quotePath(name: string): string {
  if (name.isWellFormed()) return showName(quote(name))
  return `"${showPath(name)}"`
}

export function notUtf8(name: string): StoreError {
  return new StoreError('INVALID_ARGUMENT', `the name ${quotePath(name)} is not UTF-8: an object needs a UTF-8 name`)
}

/** Returns `name`. Throws INVALID_ARGUMENT if it has bytes that are not UTF-8. */
export function checkedUtf8(name: string): string {
  if (!name.isWellFormed()) throw notUtf8(name)
  return name
}

/** Joins without normalizing: only the kernel knows what ".." means after a symbolic link. */
export function joinPath(directory: string, name: string): string {
  if (name === '') return directory
  return directory.endsWith('/') ? directory + name : `${directory}/${name}`
}

/** The last arguments of this process, with the bytes that Node replaced. Without /proc they stay as Node decoded them. */
export function exactArguments(args: readonly string[]): readonly string[] {
  if (!args.some((arg) => arg.includes('\ufffd'))) return args
  let all: string[]
  try {
    all = decodeName(readFileSync('/proc/self/cmdline')).split('\0').slice(0, -1)
  } catch {
    return args
  }
  const exact = all.slice(-args.length)
  return args.map((arg, at) => {
    const candidate = exact[at] ?? arg
    return encodeName(candidate).toString() === arg ? candidate : arg
  })
}
