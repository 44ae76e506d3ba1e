/** The messages between a process and the child that does its I/O in one directory: JSON, and a body of bytes. */

import type { Socket } from 'node:net'
import type { ByteRange } from '../../../ports/archive/files.ts'
import type { AccessFacts } from './access-facts.ts'

/** It holds two random halves. The child sends the first and expects the second, because any user can connect to a port. */
export const secretVariable = 'DIRECTORY_SECRET'
export const proofBytes = 32
const headBytes = 8

export type Call =
  | { readonly kind: 'open'; readonly path: string }
  | { readonly kind: 'read'; readonly name: string; readonly range: ByteRange; readonly isUncached: boolean }
  | { readonly kind: 'write' | 'remove' | 'entries' | 'locate'; readonly name: string }
  | { readonly kind: 'rename'; readonly name: string; readonly to: string }

export interface Request {
  readonly id: number
  readonly call: Call
}

export interface Reply {
  readonly id: number
  readonly value?: unknown
  readonly failure?: { readonly code: string; readonly message: string; readonly facts?: AccessFacts | undefined }
}

export function sendFrame(
  socket: Socket,
  message: Request | Reply,
  body: readonly Uint8Array[],
  onSent?: () => void,
): void {
  const text = Buffer.from(JSON.stringify(message))
  const head = Buffer.allocUnsafe(headBytes)
  head.writeUInt32BE(text.length, 0)
  head.writeUInt32BE(
    body.reduce((sum, piece) => sum + piece.length, 0),
    4,
  )
  socket.cork()
  for (const [at, piece] of [head, text, ...body].entries())
    socket.write(piece, at === body.length + 1 ? onSent : undefined)
  socket.uncork()
}

/** Returns a function that takes the bytes of a socket. It copies them, so the caller may use its buffer again. */
export function frameReader<Message>(
  allocate: (bytes: number) => Uint8Array,
  onFrame: (message: Message, body: Uint8Array) => void,
): (bytes: Uint8Array) => void {
  const head = Buffer.alloc(headBytes)
  let parts: Uint8Array[] = [head]
  let [part, filled] = [0, 0]
  return (bytes) => {
    for (let at = 0; ;) {
      const target = parts[part] as Uint8Array
      const taken = bytes.subarray(at, at + target.length - filled)
      target.set(taken, filled)
      at += taken.length
      filled += taken.length
      if (filled < target.length) return
      filled = 0
      if (part === 0) parts = [head, Buffer.allocUnsafe(head.readUInt32BE(0)), allocate(head.readUInt32BE(4))]
      if (++part < parts.length) continue
      part = 0
      onFrame(JSON.parse(String(parts[1])) as Message, target)
    }
  }
}
