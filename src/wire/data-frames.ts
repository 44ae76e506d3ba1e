/**
 * Hand-written encoders for the two bulk messages, `ChunkRequest{request, put_data{data}}` and `ChunkReply{request,
 * get_data{data}}`. The output is standard protobuf; a test decodes it with the generated code.
 *
 * The generated writer grows and copies its buffer, which burdens the garbage collector. These allocate and copy once.
 */

import { allocateUninitialized } from './byte-pool.ts'
import { emptyBytes } from '../base/bytes.ts'
import type { BulkCodec } from '../ports/net.ts'
import { type holdfast, v1 } from './messages.ts'

/** Field 1 (`request`), varint. */
const tagRequest = 0x08
/** Field 3 of ChunkRequest (`put_data`), length-delimited. */
const tagPutData = 0x1a
/** Field 4 of ChunkReply (`get_data`), length-delimited. */
const tagGetData = 0x22
/** Field 1 of PutData and GetData (`data`), length-delimited. */
const tagBytes = 0x0a

function varintSize(value: number): number {
  let size = 1
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) size++
  return size
}

function putVarint(out: Uint8Array, at: number, value: number): number {
  let position = at
  let rest = value
  while (rest >= 0x80) {
    out[position++] = (rest % 0x80) | 0x80
    rest = Math.floor(rest / 0x80)
  }
  out[position++] = rest
  return position
}

function encodeFrame(request: number, bodyTag: number, payload: Uint8Array): Uint8Array {
  const inner = payload.length === 0 ? 0 : 1 + varintSize(payload.length) + payload.length
  const head = request === 0 ? 0 : 1 + varintSize(request)
  const out = allocateUninitialized(head + 1 + varintSize(inner) + inner)
  let at = 0
  if (request !== 0) {
    out[at++] = tagRequest
    at = putVarint(out, at, request)
  }
  out[at++] = bodyTag
  at = putVarint(out, at, inner)
  if (payload.length > 0) {
    out[at++] = tagBytes
    at = putVarint(out, at, payload.length)
    out.set(payload, at)
  }
  return out
}

/** Encodes a data frame; undefined for any other message. */
export function encodePutData(message: holdfast.v1.ChunkRequest.$Properties): Uint8Array | undefined {
  if (!message.putData) return undefined
  return encodeFrame(message.request ?? 0, tagPutData, message.putData.data ?? emptyBytes)
}

/** Encodes a data frame; undefined for any other message. */
export function encodeGetData(message: holdfast.v1.ChunkReply.$Properties): Uint8Array | undefined {
  if (!message.getData) return undefined
  return encodeFrame(message.request ?? 0, tagGetData, message.getData.data ?? emptyBytes)
}

type RequestIn = ReturnType<typeof v1.ChunkRequest.decode>
type ReplyIn = ReturnType<typeof v1.ChunkReply.decode>

/** For drivers that send the payload outside protobuf. */
export const bulkRequest: BulkCodec<RequestIn, holdfast.v1.ChunkRequest.$Properties> = {
  split: ({ request, putData }) => (putData ? { request: request ?? 0, bytes: putData.data ?? emptyBytes } : undefined),
  join: ({ request, bytes }) => new v1.ChunkRequest({ request, putData: { data: bytes } }) as RequestIn,
}

export const bulkReply: BulkCodec<ReplyIn, holdfast.v1.ChunkReply.$Properties> = {
  split: ({ request, getData }) => (getData ? { request: request ?? 0, bytes: getData.data ?? emptyBytes } : undefined),
  join: ({ request, bytes }) => new v1.ChunkReply({ request, getData: { data: bytes } }) as ReplyIn,
}

/** True for a put, false for a get, and undefined for a cancel, which may belong to either. */
export function isOfPut({ putBegin, putData, get }: holdfast.v1.ChunkRequest.$Properties): boolean | undefined {
  if (putBegin || putData) return true
  return get ? false : undefined
}
