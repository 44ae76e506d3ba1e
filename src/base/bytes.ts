/**
 * Byte helpers for all formats. Integers wider than 32 bits are numbers below 2^53; larger ones are rejected, never
 * rounded.
 *
 * These are hot loops, so they avoid what is slow in V8: a backing store per small array, messages built for passing
 * assertions, regular expressions and `subarray`.
 */

import { AssertionError, assert } from './assert.ts'

const textEncoder = new TextEncoder()
const textDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export const emptyBytes: Uint8Array = new Uint8Array(0)

/** Small arrays share a slab. A separate backing store takes about ten times as long, and more to collect. */
const slabBytes = 64 * 1024
const slabShareMax = 4 * 1024
let slab = new ArrayBuffer(slabBytes)
let slabUsed = 0

/** Allocates zeroed bytes. Small arrays share their `buffer`, so never transfer or resize it. */
export function allocateBytes(length: number): Uint8Array {
  if (length > slabShareMax) return new Uint8Array(length)
  if (slabUsed + length > slabBytes) {
    slab = new ArrayBuffer(slabBytes)
    slabUsed = 0
  }
  const out = new Uint8Array(slab, slabUsed, length)
  slabUsed += length
  return out
}

/**
 * Like `subarray` without range checks, in less than half the time. It always returns a plain Uint8Array, even for a
 * Buffer, so that callers see one object shape.
 */
export function viewOf(bytes: Uint8Array, at: number, length: number): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset + at, length)
}

/** Copies bytes, so that keeping them does not retain a large source buffer. */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  const out = allocateBytes(bytes.length)
  out.set(bytes)
  return out
}

/** Scratch buffer for encoding text whose worst-case length fits. */
const scratch = new Uint8Array(16 * 1024)

/** ASCII text up to this length is copied by a loop, which is faster than calling the encoder. */
const shortText = 48

/** Writes short ASCII `text` at `at`. Otherwise returns false, possibly after a partial write. */
function putShort(out: Uint8Array, at: number, text: string): boolean {
  const { length } = text
  if (length > shortText || at + length > out.length) return false
  for (let i = 0; i < length; i++) {
    const code = text.charCodeAt(i)
    if (code > 0x7f) return false
    out[at + i] = code
  }
  return true
}

export function utf8(text: string): Uint8Array {
  if (text.length <= shortText) {
    const out = allocateBytes(text.length)
    if (putShort(out, 0, text)) return out
  }
  if (text.length * 3 > scratch.length) return textEncoder.encode(text)
  const length = textEncoder.encodeInto(text, scratch).written
  const out = allocateBytes(length)
  out.set(viewOf(scratch, 0, length))
  return out
}

export function utf8Length(text: string): number {
  if (putShort(scratch, 0, text)) return text.length
  if (text.length * 3 > scratch.length) return textEncoder.encode(text).length
  return textEncoder.encodeInto(text, scratch).written
}

/** Writes `text` at `at` and returns the byte count. `out` needs three bytes per UTF-16 unit. */
export function putUtf8(out: Uint8Array, at: number, text: string): number {
  if (putShort(out, at, text)) return text.length
  return textEncoder.encodeInto(text, at === 0 ? out : out.subarray(at)).written
}

function isShortAscii(bytes: Uint8Array): boolean {
  const { length } = bytes
  let at = 0
  if (length <= shortText) while (at < length && (bytes[at] as number) <= 0x7f) at++
  return at === length
}

/** Decodes UTF-8; undefined when it is invalid. Throws when the result is too long for a string. */
export function fromUtf8(bytes: Uint8Array): string | undefined {
  if (isShortAscii(bytes)) return String.fromCharCode.apply(undefined, bytes as unknown as number[])
  try {
    return textDecoder.decode(bytes)
  } catch (error) {
    if (error instanceof TypeError) return undefined
    throw error
  }
}

/** Lexicographic order of unsigned bytes, the order LevelDB sorts its keys in. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shared = Math.min(a.length, b.length)
  for (let i = 0; i < shared; i++) {
    const difference = (a[i] as number) - (b[i] as number)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && compareBytes(a, b) === 0
}

export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0
  for (const part of parts) length += part.length
  const out = allocateBytes(length)
  let at = 0
  for (const part of parts) {
    out.set(part, at)
    at += part.length
  }
  return out
}

/** The two digits of each byte, and the value of each digit's character code. */
const hexPairs: readonly string[] = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))
const notHex = 0xff
const hexValues: Uint8Array = new Uint8Array(256).fill(notHex)
for (let value = 0; value < 16; value++) {
  const digit = value.toString(16)
  hexValues[digit.charCodeAt(0)] = value
  hexValues[digit.toUpperCase().charCodeAt(0)] = value
}

export function toHex(bytes: Uint8Array): string {
  let out = ''
  for (let i = 0; i < bytes.length; i++) out += hexPairs[bytes[i] as number] as string
  return out
}

/** Writes the bytes of an even-length hex string at `at`. Otherwise returns false, possibly after a partial write. */
export function putHex(out: Uint8Array, at: number, text: string): boolean {
  if (text.length % 2 !== 0) return false
  for (let i = 0; i < text.length; i += 2) {
    // A code above 255 gives undefined, which the arithmetic would treat as 0.
    const high = hexValues[text.charCodeAt(i)] ?? notHex
    const low = hexValues[text.charCodeAt(i + 1)] ?? notHex
    if (high === notHex || low === notHex) return false
    out[at + (i >> 1)] = (high << 4) | low
  }
  return true
}

/** Bytes of an even-length hex string, or undefined when it is not one. */
export function fromHex(text: string): Uint8Array | undefined {
  const out = allocateBytes(text.length >> 1)
  return putHex(out, 0, text) ? out : undefined
}

function outOfRange(what: string, value: number): never {
  throw new AssertionError(`broken invariant: ${what} out of range: ${value}`)
}

export function putU32(out: Uint8Array, at: number, value: number): void {
  if (value >>> 0 !== value) outOfRange('u32', value)
  out[at] = value >>> 24
  out[at + 1] = (value >>> 16) & 0xff
  out[at + 2] = (value >>> 8) & 0xff
  out[at + 3] = value & 0xff
}

export function getU32(bytes: Uint8Array, at: number): number {
  assert(at >= 0 && at + 4 <= bytes.length, 'u32 read within the bytes')
  const high = ((bytes[at] as number) << 16) | ((bytes[at + 1] as number) << 8) | (bytes[at + 2] as number)
  return high * 256 + (bytes[at + 3] as number)
}

/** Writes a safe integer as 8 big-endian bytes, so that byte order is number order. */
export function putU64(out: Uint8Array, at: number, value: number): void {
  if (!Number.isSafeInteger(value) || value < 0) outOfRange('u64', value)
  putU32(out, at, Math.floor(value / 0x1_0000_0000))
  putU32(out, at + 4, value % 0x1_0000_0000)
}

/** Reads 8 big-endian bytes; asserts that they hold a safe integer. Check foreign bytes with `isSafeU64` first. */
export function getU64(bytes: Uint8Array, at: number): number {
  const high = getU32(bytes, at)
  assert(high <= 0x1f_ffff, 'u64 below 2^53')
  return high * 0x1_0000_0000 + getU32(bytes, at + 4)
}

/** True when the 8 bytes at `at` exist and hold an integer below 2^53. */
export function isSafeU64(bytes: Uint8Array, at: number): boolean {
  return at >= 0 && at + 8 <= bytes.length && getU32(bytes, at) <= 0x1f_ffff
}

/** For short values. */
export function toBase64(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))
}

/** Accepts the URL alphabet too. Undefined for a malformed text. */
export function fromBase64(text: string): Uint8Array | undefined {
  try {
    return Uint8Array.from(atob(text.replaceAll('-', '+').replaceAll('_', '/')), (one) => one.charCodeAt(0))
  } catch {
    return undefined
  }
}
