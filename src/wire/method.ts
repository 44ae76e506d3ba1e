/** Makes the descriptor of one RPC from its codecs. */

import protobuf from 'protobufjs/minimal.js'
import type { Permission } from '../model/access/actions.ts'
import { StoreError } from '../model/errors.ts'
import { limits } from '../model/limits.ts'
import type { Method } from '../ports/net.ts'

export interface Codec<In, Out, From = Uint8Array> {
  encode(message: Out, writer: protobuf.Writer): protobuf.Writer
  decode(from: From): In
}

/** The decoder input for a request. One long enough to exceed `requestValuesMax` gets a reader that counts values. */
function requestSource(bytes: Uint8Array): Uint8Array | protobuf.Reader {
  if (bytes.length <= limits.requestValuesMax) return bytes
  const reader = protobuf.Reader.create(bytes)
  let left: number = limits.requestValuesMax
  const counted =
    <T>(read: () => T) =>
    (): T => {
      if (left-- === 0) throw tooManyValues()
      return read()
    }
  reader.tag = counted(reader.tag.bind(reader))
  reader.uint64 = counted(reader.uint64.bind(reader))
  return reader
}

function tooManyValues(): StoreError {
  return new StoreError(
    'INVALID_ARGUMENT',
    `read a request: it has more than ${limits.requestValuesMax} fields and numbers: send less`,
  )
}

/** A message that does not parse gives INVALID_ARGUMENT, never a crash. */
function decodeWith<In, From>(codec: { decode(from: From): In }, path: string, from: From): In {
  try {
    return codec.decode(from)
  } catch (error) {
    if (error instanceof StoreError) throw error
    throw new StoreError('INVALID_ARGUMENT', `decode a message of ${path}: the bytes are malformed`, {
      cause: error,
    })
  }
}

/** One writer for all messages, because growing a new one is most of the cost of encoding. */
let shared: protobuf.Writer | undefined
const sharedBytesMax = 1024 * 1024

/** Runs `write` on the shared writer and returns a copy of the output. */
function written(write: (writer: protobuf.Writer) => protobuf.Writer): Uint8Array {
  const writer = shared ?? protobuf.Writer.create()
  // If `write` throws, the writer's state is unknown and it is not reused.
  shared = undefined
  const bytes = write(writer).finish()
  if (writer.buf.length <= sharedBytesMax) shared = writer.reset()
  return bytes
}

/** Every RPC names who may call it. */
export interface Guarded<P extends Permission> {
  readonly permission: P
}

export function method<P extends Permission, QIn, QOut, RIn, ROut>(
  path: string,
  kind: 'unary' | 'stream',
  permission: P,
  request: Codec<QIn, QOut, Uint8Array | protobuf.Reader>,
  reply: Codec<RIn, ROut>,
): Method<QIn, RIn, QOut, ROut> & Guarded<P> {
  return {
    path,
    kind,
    permission,
    encodeRequest: (value) => written((writer) => request.encode(value, writer)),
    decodeRequest: (bytes) => decodeWith(request, path, requestSource(bytes)),
    encodeReply: (value) => written((writer) => reply.encode(value, writer)),
    decodeReply: (bytes) => decodeWith(reply, path, bytes),
  }
}
