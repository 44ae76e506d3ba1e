/**
 * Bounds the send buffers of a TLS connection. Node.js encrypts everything that is queued in one step, and the connection
 * keeps a buffer of that size until it closes.
 */

import type { Socket } from 'node:net'

const stepBytes = 512 * 1024

interface Chunk {
  readonly chunk: Uint8Array
  readonly encoding: BufferEncoding
}

function takeStep(chunks: Chunk[]): Chunk[] {
  let room = stepBytes
  for (const [index, { chunk, encoding }] of chunks.entries()) {
    if (chunk.length > room) {
      chunks[index] = { chunk: chunk.subarray(room), encoding }
      return [...chunks.splice(0, index), { chunk: chunk.subarray(0, room), encoding }]
    }
    room -= chunk.length
  }
  return chunks.splice(0)
}

/** Works below the socket's queue, so the order of writes and their callbacks stays. Only bytes may be written from now on. */
export function limitTlsWrites(socket: Socket): void {
  if (!('encrypted' in socket) || socket._writev === undefined) return
  const writeOne = socket._write.bind(socket)
  const writeMany = socket._writev.bind(socket)
  const writeInSteps = (chunks: Chunk[], done: (error?: Error | null) => void): void => {
    writeMany(takeStep(chunks), (error) => (error || chunks.length === 0 ? done(error) : writeInSteps(chunks, done)))
  }
  socket._writev = (chunks, done) => writeInSteps([...chunks], done)
  socket._write = (chunk: Uint8Array, encoding, done) =>
    chunk.length <= stepBytes ? writeOne(chunk, encoding, done) : writeInSteps([{ chunk, encoding }], done)
}
