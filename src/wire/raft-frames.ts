/**
 * Hand-written codec for Raft frames. The bytes are standard protobuf; a test compares them with the generated code.
 *
 * A frame is a head, the wall time and the messages. The head names both ends and seldom changes, but costs more to
 * encode and decode than the rest. So both sides keep the latest heads.
 */

import protobuf from 'protobufjs/minimal.js'
import { type holdfast, v1 } from './messages.ts'

/** Field 5 (`messages`), length-delimited. */
const tagMessages = 0x2a
/** Field 14 (`wall_ms`), a varint. */
const tagWallMs = 0x70
/** More than a node has peers. */
const headsMax = 8
const headBytesMax = 512

type Frame = holdfast.v1.RaftFrame
type FrameOut = holdfast.v1.RaftFrame.$Properties

interface Head<Fields> {
  readonly fields: Fields
  readonly bytes: Uint8Array
}

/** The newest first. */
const sentHeads: Head<FrameOut>[] = []
const receivedHeads: Head<Frame>[] = []

function keep<Fields>(heads: Head<Fields>[], fields: Fields, bytes: Uint8Array): Head<Fields> {
  const head = { fields, bytes: new Uint8Array(bytes) }
  if (heads.unshift(head) > headsMax) heads.pop()
  return head
}

function varintBytes(value: number): number {
  let count = 1
  for (let rest = value; rest >= 0x80; rest /= 0x80) count++
  return count
}

/** Writes a tag and a varint, and returns their end. */
function putField(out: Uint8Array, start: number, tag: number, value: number): number {
  let at = start
  let rest = value
  out[at++] = tag
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) out[at++] = (rest & 0x7f) | 0x80
  out[at++] = rest
  return at
}

/** Every byte is overwritten below, so the memory need not be zeroed. */
const allocate: (size: number) => Uint8Array =
  typeof Buffer === 'undefined' ? (size) => new Uint8Array(size) : (size) => Buffer.allocUnsafe(size)

function isSameHead(a: FrameOut, b: FrameOut): boolean {
  return (
    a.to === b.to &&
    a.from === b.from &&
    a.incarnation === b.incarnation &&
    a.clusterId === b.clusterId &&
    a.clusterIncarnation === b.clusterIncarnation &&
    a.versionMax === b.versionMax &&
    a.digestIndex === b.digestIndex &&
    a.digest === b.digest &&
    a.lowSpace === b.lowSpace &&
    a.logFault === b.logFault &&
    a.storedIndex === b.storedIndex &&
    a.installing === b.installing &&
    a.configIndex === b.configIndex &&
    a.diedMs === b.diedMs
  )
}

function encodeHead(frame: FrameOut): Uint8Array {
  for (const { fields, bytes } of sentHeads) if (isSameHead(fields, frame)) return bytes
  const fields = { ...frame, wallMs: 0, messages: [] }
  return keep(sentHeads, fields, v1.RaftFrame.encode(fields).finish()).bytes
}

export function encodeRaftFrame(frame: FrameOut): Uint8Array {
  const { messages = [], wallMs = 0 } = frame
  const isFirstOfStream = frame.machine || frame.zone || frame.filesystem || frame.addresses?.length
  if (isFirstOfStream || frame.mark || wallMs < 0) return v1.RaftFrame.encode(frame).finish()
  const head = encodeHead(frame)
  let size = head.length + 1 + varintBytes(wallMs)
  for (const { length } of messages) size += 1 + varintBytes(length) + length
  const out = allocate(size)
  out.set(head)
  let at = putField(out, head.length, tagWallMs, wallMs)
  for (const message of messages) {
    at = putField(out, at, tagMessages, message.length)
    out.set(message, at)
    at += message.length
  }
  return out
}

function hasHead(bytes: Uint8Array, head: Uint8Array): boolean {
  if (bytes[head.length] !== tagWallMs) return false
  for (let at = 0; at < head.length; at++) if (bytes[at] !== head[at]) return false
  return true
}

function decodeHead(bytes: Uint8Array): Head<Frame> | undefined {
  for (const head of receivedHeads) if (hasHead(bytes, head.bytes)) return head
  const reader = protobuf.Reader.create(bytes)
  while (bytes[reader.pos] !== tagWallMs) {
    if (reader.pos >= reader.len) return undefined
    const tag = reader.uint32()
    reader.skipType(tag % 8)
    if (tag === tagMessages || reader.pos > headBytesMax) return undefined
  }
  const head = bytes.subarray(0, reader.pos)
  return keep(receivedHeads, v1.RaftFrame.decode(head), head)
}

/** Undefined unless the fields are in the order of `encodeRaftFrame`. Throws if the frame is malformed. */
export function readRaftFrame(bytes: Uint8Array): Frame | undefined {
  const head = decodeHead(bytes)
  if (head === undefined) return undefined
  const reader = protobuf.Reader.create(bytes).skip(head.bytes.length + 1)
  // A number despite the declared type, because Long is disabled (setup.ts).
  const wallMs = reader.uint64() as unknown as number
  const messages: Uint8Array[] = []
  while (reader.pos < reader.len) {
    if (reader.uint32() !== tagMessages) return undefined
    messages.push(reader.bytes())
  }
  const { fields } = head
  return {
    clusterId: fields.clusterId,
    from: fields.from,
    incarnation: fields.incarnation,
    to: fields.to,
    clusterIncarnation: fields.clusterIncarnation,
    versionMax: fields.versionMax,
    digestIndex: fields.digestIndex,
    digest: fields.digest,
    lowSpace: fields.lowSpace,
    logFault: fields.logFault,
    storedIndex: fields.storedIndex,
    installing: fields.installing,
    addresses: fields.addresses,
    machine: fields.machine,
    zone: fields.zone,
    filesystem: fields.filesystem,
    configIndex: fields.configIndex,
    diedMs: fields.diedMs,
    mark: fields.mark,
    wallMs,
    messages,
  }
}
