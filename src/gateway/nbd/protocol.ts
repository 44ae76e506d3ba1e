/** The numbers of the NBD protocol, and the encoding of what a server sends. All integers are big-endian. */

import type { VolumeExtent } from '../../sdk/api/volume-types.ts'

export const optionMagic = 0x49484156454f5054n
export const requestMagic = 0x25609513
const greetingMagic = 0x4e42444d41474943n
const optionReplyMagic = 0x3e889045565a9n
const simpleReplyMagic = 0x67446698
const chunkMagic = 0x668e33ef

export const handshakeFlags = { fixedNewstyle: 1, noZeroes: 2 } as const

export const options = {
  exportName: 1,
  abort: 2,
  list: 3,
  startTls: 5,
  info: 6,
  go: 7,
  structuredReply: 8,
  listMetaContext: 9,
  setMetaContext: 10,
} as const

export const replies = {
  ack: 1,
  server: 2,
  info: 3,
  metaContext: 4,
  unsupported: 0x80000001,
  policy: 0x80000002,
  invalid: 0x80000003,
  tlsRequired: 0x80000005,
  unknown: 0x80000006,
  shutdown: 0x80000007,
  tooBig: 0x80000009,
} as const

export const infoTypes = { export: 0, name: 1, blockSize: 3 } as const

export const exportFlags = {
  hasFlags: 1,
  readOnly: 2,
  flush: 4,
  fua: 8,
  trim: 32,
  writeZeroes: 64,
  dontFragment: 128,
  multiConnection: 256,
} as const

export const commands = { read: 0, write: 1, disconnect: 2, flush: 3, trim: 4, writeZeroes: 6, blockStatus: 7 } as const
export const commandFlags = { fua: 1, noHole: 2, dontFragment: 4, requestOne: 8 } as const
export const errors = { EPERM: 1, EIO: 5, EINVAL: 22, ENOSPC: 28, EOVERFLOW: 75 } as const

const chunkTypes = { none: 0, data: 1, blockStatus: 5, error: 0x8001 } as const
const chunkIsLast = 1
const holeOfZeros = 3

export const allocationContext = { id: 1, name: 'base:allocation' } as const

/** The client's opaque 64-bit tag of a request. Two halves are cheaper than a bigint. */
export interface Cookie {
  readonly cookieHigh: number
  readonly cookieLow: number
}

/** The protocol allows 4,096 bytes, and a UTF-16 unit takes at most three. */
function messageBytes(message: string): Buffer {
  return Buffer.from(message.slice(0, 1024))
}

export function uint16(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(2)
  bytes.writeUInt16BE(value)
  return bytes
}

export function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4)
  bytes.writeUInt32BE(value)
  return bytes
}

export function uint64(value: number | bigint): Buffer {
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeBigUInt64BE(BigInt(value))
  return bytes
}

export function greeting(): Buffer {
  const flags = handshakeFlags.fixedNewstyle | handshakeFlags.noZeroes
  return Buffer.concat([uint64(greetingMagic), uint64(optionMagic), uint16(flags)])
}

export function optionReply(option: number, type: number, ...parts: readonly Buffer[]): Buffer {
  const length = parts.reduce((sum, part) => sum + part.length, 0)
  return Buffer.concat([uint64(optionReplyMagic), uint32(option), uint32(type), uint32(length), ...parts])
}

export function optionError(option: number, type: number, message: string): Buffer {
  return optionReply(option, type, messageBytes(message))
}

export function simpleReply({ cookieHigh, cookieLow }: Cookie, error: number): Buffer {
  const bytes = Buffer.allocUnsafe(16)
  bytes.writeUInt32BE(simpleReplyMagic, 0)
  bytes.writeUInt32BE(error, 4)
  bytes.writeUInt32BE(cookieHigh, 8)
  bytes.writeUInt32BE(cookieLow, 12)
  return bytes
}

/** Every reply is one chunk. The caller fills `ownBytes` from offset 20, and sends `followingBytes` separately. */
function chunk({ cookieHigh, cookieLow }: Cookie, type: number, ownBytes: number, followingBytes = 0): Buffer {
  const bytes = Buffer.allocUnsafe(20 + ownBytes)
  bytes.writeUInt32BE(chunkMagic, 0)
  bytes.writeUInt16BE(chunkIsLast, 4)
  bytes.writeUInt16BE(type, 6)
  bytes.writeUInt32BE(cookieHigh, 8)
  bytes.writeUInt32BE(cookieLow, 12)
  bytes.writeUInt32BE(ownBytes + followingBytes, 16)
  return bytes
}

/** What precedes the data of a read. */
export function dataChunkHeader(cookie: Cookie, offset: number, length: number): Buffer {
  if (length === 0) return chunk(cookie, chunkTypes.none, 0)
  const bytes = chunk(cookie, chunkTypes.data, 8, length)
  bytes.writeUInt32BE(Math.floor(offset / 2 ** 32), 20)
  bytes.writeUInt32BE(offset >>> 0, 24)
  return bytes
}

export function errorChunk(cookie: Cookie, error: number, message: string): Buffer {
  const text = messageBytes(message)
  const bytes = chunk(cookie, chunkTypes.error, 6 + text.length)
  bytes.writeUInt32BE(error, 20)
  bytes.writeUInt16BE(text.length, 24)
  text.copy(bytes, 26)
  return bytes
}

export function blockStatusChunk(cookie: Cookie, extents: readonly VolumeExtent[]): Buffer {
  const bytes = chunk(cookie, chunkTypes.blockStatus, 4 + 8 * extents.length)
  let at = bytes.writeUInt32BE(allocationContext.id, 20)
  for (const { length, isData } of extents) {
    at = bytes.writeUInt32BE(length, at)
    at = bytes.writeUInt32BE(isData ? 0 : holeOfZeros, at)
  }
  return bytes
}
