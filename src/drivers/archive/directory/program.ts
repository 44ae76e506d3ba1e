/** The child that does the I/O in one directory. It connects to the port in its argument, and ends with that connection. */

import { connect } from 'node:net'
import { alignedMemory } from '../../fs/aligned-memory.ts'
import { nameProcess } from '../../process/name.ts'
import { accessFactsOf } from './access-facts.ts'
import { entriesOf, locate, readRange, removeFile, renameSynced, writeSynced } from './calls.ts'
import { type Call, frameReader, proofBytes, type Request, secretVariable, sendFrame } from './frames.ts'

nameProcess('hf-archive-io')

const secret = process.env[secretVariable] ?? ''
const memoryStepBytes = 2 ** 20
/** The parent has only a few calls in progress, which bounds this. */
const free: Uint8Array[] = []
/** An operator can cure these. */
const refusals = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOENT'])
let path = ''
const lent = new Map<ArrayBufferLike, Uint8Array>()

function borrow(bytes: number): Uint8Array {
  let memory = free.pop()
  if (memory === undefined || memory.length < bytes)
    memory = alignedMemory((Math.floor(bytes / memoryStepBytes) + 1) * memoryStepBytes)
  lent.set(memory.buffer, memory)
  return memory.subarray(0, bytes)
}

function giveBack({ buffer }: Uint8Array): void {
  const memory = lent.get(buffer)
  if (memory !== undefined && lent.delete(buffer)) free.push(memory)
}

async function perform(call: Call, body: Uint8Array, allocate: typeof borrow): Promise<unknown> {
  switch (call.kind) {
    case 'open':
      path = call.path
      return process.chdir(path)
    case 'read':
      return readRange(call.name, call.range, call.isUncached, allocate)
    case 'write':
      return writeSynced(call.name, body)
    case 'rename':
      return renameSynced(call.name, call.to)
    case 'remove':
      return removeFile(call.name)
    case 'entries':
      return entriesOf(call.name)
    default:
      return locate(call.name)
  }
}

function serve({ id, call }: Request, body: Uint8Array): void {
  const used = [body]
  const allocate = (bytes: number): Uint8Array => used[used.push(borrow(bytes)) - 1] as Uint8Array
  const onSent = (): void => used.forEach(giveBack)
  perform(call, body, allocate).then(
    (value) =>
      value instanceof Uint8Array
        ? sendFrame(socket, { id, value: true }, [value], onSent)
        : sendFrame(socket, { id, value }, [], onSent),
    async ({ code = '', message }: NodeJS.ErrnoException) => {
      const facts = refusals.has(code) ? await accessFactsOf(path) : undefined
      sendFrame(socket, { id, failure: { code, message, facts } }, [], onSent)
    },
  )
}

/** `process.exit` would wait for a thread that is stuck on the mount. */
function end(): void {
  process.kill(process.pid, 'SIGKILL')
}

const take = frameReader<Request>((bytes) => (bytes === 0 ? new Uint8Array() : borrow(bytes)), serve)
let proof = ''

function onBytes(count: number, buffer: Uint8Array): boolean {
  const ofProof = Math.min(count, proofBytes - proof.length)
  proof += String.fromCharCode(...buffer.subarray(0, ofProof))
  if (proof.length < proofBytes) return true
  if (proof === secret.slice(proofBytes)) take(buffer.subarray(ofProof, count))
  else end()
  return true
}

// The files are encrypted, and a restore on another machine runs with another user id.
process.umask(0o022)
const onread = { buffer: Buffer.allocUnsafe(memoryStepBytes), callback: onBytes }
const socket = connect({ host: '127.0.0.1', port: Number(process.argv[2]), noDelay: true, onread })
socket.on('error', end).on('close', end).on('end', end).write(secret.slice(0, proofBytes))
