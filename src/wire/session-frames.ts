/**
 * Hand-written envelope codec for the hot calls of the Session stream. A test checks that it matches the generated
 * code.
 *
 * For a `oneof` of forty bodies, the generated code checks every body when encoding and deletes all others when
 * decoding, at several times the cost of the body itself. Other calls and messages with unknown fields fall back to it.
 */

import protobuf from 'protobufjs/minimal.js'
import { emptyBytes } from '../base/bytes.ts'
import type { StoreError } from '../model/errors.ts'
import { type holdfast, v1 } from './messages.ts'

type MetaRequest = holdfast.v1.MetaRequest
type MetaReply = holdfast.v1.MetaReply

/** A received request. An undecodable one has only its call id and a `refusal`. */
export type SessionRequest = MetaRequest & { readonly refusal?: StoreError | undefined }

interface Codec {
  encode(message: never, writer: protobuf.Writer): protobuf.Writer
  decode(reader: protobuf.Reader, length: number): unknown
}

interface Body {
  readonly name: 'place' | 'commit' | 'openObject'
  /** Number of the body's field: the same in request and reply. */
  readonly field: number
  readonly request: Codec
  readonly reply: Codec
}

const listed: readonly Body[] = [
  { name: 'place', field: 8, request: v1.PlaceRequest, reply: v1.PlaceReply },
  { name: 'commit', field: 10, request: v1.CommitRequest, reply: v1.CommitReply },
  { name: 'openObject', field: 11, request: v1.OpenObjectRequest, reply: v1.OpenObjectReply },
]
const byName: ReadonlyMap<string, Body> = new Map(listed.map((body) => [body.name, body]))

const varint = 0
const lengthDelimited = 2
const tagOf = (field: number, wireType: number): number => field * 8 + wireType
const byTag: ReadonlyMap<number, Body> = new Map(listed.map((body) => [tagOf(body.field, lengthDelimited), body]))

/** Field 1 (`call`) of both. */
const tagCall = tagOf(1, varint)
/** Field 20 of MetaReply (`cluster_id`). */
const tagClusterId = tagOf(20, lengthDelimited)
/** Fields 40 to 42 (the ticket), 43, 45 and 46 of MetaRequest. */
const tagSession = tagOf(40, lengthDelimited)
const tagSequence = tagOf(41, varint)
const tagLowest = tagOf(42, varint)
const tagTrace = tagOf(43, varint)
const tagTraceContext = tagOf(45, lengthDelimited)
const tagTimeoutMs = tagOf(46, varint)

/** Request fields other than the body. */
const besideBody: ReadonlySet<string> = new Set([
  'call',
  'session',
  'sequence',
  'lowest',
  'trace',
  'traceContext',
  'timeoutMs',
])

/** Encodes a request with a listed body. Otherwise writes nothing and returns undefined. */
export function writeRequest(
  message: holdfast.v1.MetaRequest.$Properties,
  writer: protobuf.Writer,
): protobuf.Writer | undefined {
  let body: Body | undefined
  for (const name in message) {
    if (besideBody.has(name)) continue
    const found = byName.get(name)
    if (found === undefined || body !== undefined) return undefined
    body = found
  }
  const value: unknown = body === undefined ? undefined : message[body.name]
  if (body === undefined || value === null || value === undefined) return undefined
  writeBody(message.call, body, body.request, value, writer)
  const { session, sequence, lowest, trace, traceContext, timeoutMs } = message
  if (session) writer.uint32(tagSession).string(session)
  if (sequence) writer.uint32(tagSequence).uint64(sequence)
  if (lowest) writer.uint32(tagLowest).uint64(lowest)
  if (trace) writer.uint32(tagTrace).uint64(trace)
  if (traceContext?.length) writer.uint32(tagTraceContext).bytes(traceContext)
  if (timeoutMs) writer.uint32(tagTimeoutMs).uint64(timeoutMs)
  return writer
}

/** Encodes a reply with a listed body. Otherwise writes nothing and returns undefined. */
export function writeReply(
  message: holdfast.v1.MetaReply.$Properties,
  writer: protobuf.Writer,
): protobuf.Writer | undefined {
  const body = byName.get(message.body ?? '')
  const value: unknown = body === undefined ? undefined : message[body.name]
  if (body === undefined || value === null || value === undefined) return undefined
  writeBody(message.call, body, body.reply, value, writer)
  if (message.clusterId) writer.uint32(tagClusterId).string(message.clusterId)
  return writer
}

function writeBody(
  call: number | null | undefined,
  body: Body,
  codec: Codec,
  value: unknown,
  writer: protobuf.Writer,
): void {
  if (call) writer.uint32(tagCall).uint64(call)
  codec.encode(value as never, writer.uint32(tagOf(body.field, lengthDelimited)).fork()).ldelim()
}

/** Hot fields are own properties, which bypasses the generated accessors. The rest are inherited defaults. */
class ReadRequest {
  call = 0
  body: Body['name'] | undefined = undefined
  session = ''
  sequence = 0
  lowest = 0
  trace = 0
  traceContext: Uint8Array = emptyBytes
  timeoutMs = 0
}
Object.setPrototypeOf(ReadRequest.prototype, v1.MetaRequest.prototype)

class ReadReply {
  call = 0
  body: Body['name'] | undefined = undefined
  clusterId = ''
}
Object.setPrototypeOf(ReadReply.prototype, v1.MetaReply.prototype)

/** Decodes a request with a listed body; undefined if it contains anything else. Throws if it is malformed. */
export function readRequest(bytes: Uint8Array): MetaRequest | undefined {
  const reader = protobuf.Reader.create(bytes)
  const out = new ReadRequest()
  while (reader.pos < reader.len) {
    const tag = reader.uint32()
    if (tag === tagCall) out.call = counter(reader)
    else if (tag === tagSession) out.session = reader.stringVerify()
    else if (tag === tagSequence) out.sequence = counter(reader)
    else if (tag === tagLowest) out.lowest = counter(reader)
    else if (tag === tagTrace) out.trace = counter(reader)
    else if (tag === tagTraceContext) out.traceContext = reader.bytes()
    else if (tag === tagTimeoutMs) out.timeoutMs = counter(reader)
    else if (!readBody(out, byTag.get(tag), 'request', reader)) return undefined
  }
  return out.body === undefined ? undefined : (out as unknown as MetaRequest)
}

/** Like `readRequest`, for a reply. */
export function readReply(bytes: Uint8Array): MetaReply | undefined {
  const reader = protobuf.Reader.create(bytes)
  const out = new ReadReply()
  while (reader.pos < reader.len) {
    const tag = reader.uint32()
    if (tag === tagCall) out.call = counter(reader)
    else if (tag === tagClusterId) out.clusterId = reader.stringVerify()
    else if (!readBody(out, byTag.get(tag), 'reply', reader)) return undefined
  }
  return out.body === undefined ? undefined : (out as unknown as MetaReply)
}

/** Returns a number despite the declared type, because Long is disabled (setup.ts). */
function counter(reader: protobuf.Reader): number {
  return reader.uint64() as unknown as number
}

/** False for an unlisted body, or for a second body, which would need protobuf's merge rules. */
function readBody(
  out: ReadRequest | ReadReply,
  body: Body | undefined,
  side: 'request' | 'reply',
  reader: protobuf.Reader,
): boolean {
  if (body === undefined || out.body !== undefined) return false
  out.body = body.name
  const bodies = out as unknown as Record<Body['name'], unknown>
  bodies[body.name] = body[side].decode(reader, reader.uint32())
  return true
}

/** The call id of a possibly malformed message; undefined if it is not the first field. */
export function callOf(bytes: Uint8Array): number | undefined {
  const reader = protobuf.Reader.create(bytes)
  try {
    return reader.uint32() === tagCall ? counter(reader) : undefined
  } catch {
    return undefined
  }
}
