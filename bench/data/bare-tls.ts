/**
 * The baseline of the security benchmark: the same bytes as a put or get, over node:tls and nothing else. A put goes to
 * three processes and a get comes from one of them. There is no disk, checksum or metadata, so this is an upper limit.
 *
 * A request is a 5-byte head: 1 for a put or 0 for a get, and the size. A put's bytes follow, and one byte answers it.
 */

import { fork, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { connect, createServer, type TLSSocket } from 'node:tls'
import { closedLoop, type LoopFigures } from '../../src/cli/bench/closed-loop.ts'
import { createAuthority, issueCertificate } from '../../src/drivers/tls/issue.ts'
import { endProcess, outputOf, stopAtEnd } from '../lib/processes.ts'
import { type BenchStore, type Figures, figuresOf, type Work } from './store.ts'
import { ProcessWatch } from '../lib/watch.ts'

const copies = 3
const headBytes = 5
const host = '127.0.0.1'
const largeBytes = 1 << 20
const pieceBytes = 256 << 10

interface LoadTask {
  readonly ca: string
  readonly ports: readonly number[]
  readonly work: Work
}

/** Writes one piece at a time. Node.js would otherwise encrypt all queued bytes at once, which is much slower. */
function senderOf(socket: TLSSocket): (bytes: Buffer) => void {
  const pieces: Buffer[] = []
  const next = (): void => {
    const [piece] = pieces
    if (piece === undefined) return
    socket.write(piece, () => {
      pieces.shift()
      next()
    })
  }
  return (bytes) => {
    const isIdle = pieces.length === 0
    for (let at = 0; at < bytes.length; at += pieceBytes) pieces.push(bytes.subarray(at, at + pieceBytes))
    if (isIdle) next()
  }
}

function serve(socket: TLSSocket, payload: Buffer): void {
  const send = senderOf(socket)
  let head: Buffer = Buffer.alloc(0)
  let left = 0
  socket.on('error', () => socket.destroy())
  socket.on('data', (piece: Buffer) => {
    for (let at = 0; at < piece.length;) {
      if (left > 0) {
        const taken = Math.min(left, piece.length - at)
        at += taken
        left -= taken
        if (left === 0) send(payload.subarray(0, 1))
        continue
      }
      const part = piece.subarray(at, at + headBytes - head.length)
      at += part.length
      head = Buffer.concat([head, part])
      if (head.length < headBytes) continue
      if (head[0] === 1) left = head.readUInt32LE(1)
      else send(payload.subarray(0, head.readUInt32LE(1)))
      head = Buffer.alloc(0)
    }
  })
}

/** A server process. Its parent sends the certificate and receives the port. */
export function runTlsServer(): void {
  const payload = randomBytes(8 << 20)
  process.once('message', (own: { cert: string; key: string }) => {
    const server = createServer({ ...own, minVersion: 'TLSv1.3', noDelay: true }, (socket) => serve(socket, payload))
    server.listen(0, host, () => process.send?.((server.address() as AddressInfo).port))
  })
}

/** Connects, and returns a function that makes one call. Replies come in the order of the calls. */
async function dial({ ca, work }: LoadTask, port: number, payload: Buffer): Promise<() => Promise<void>> {
  const isPut = work.kind === 'put'
  const replyBytes = isPut ? 1 : work.bytes
  const head = Buffer.alloc(headBytes, isPut ? 1 : 0)
  head.writeUInt32LE(work.bytes, 1)
  const socket = connect({ host, port, ca }).setNoDelay(true)
  await once(socket, 'secureConnect')
  const send = senderOf(socket)
  const waiting: (() => void)[] = []
  let received = 0
  socket.on('data', (piece: Buffer) => {
    for (received += piece.length; received >= replyBytes; received -= replyBytes) waiting.shift()?.()
  })
  return () =>
    new Promise((done) => {
      waiting.push(done)
      send(head)
      if (isPut) send(payload)
    })
}

/** The client process. It prints its figures. */
export async function runTlsLoad(text: string): Promise<never> {
  const task = JSON.parse(text) as LoadTask
  const { work } = task
  const payload = randomBytes(work.bytes)
  const calls = await Promise.all(task.ports.map((port) => dial(task, port, payload)))
  const figures = await closedLoop({ ...work, warmSeconds: 0.5 }, async (number) => {
    if (work.kind === 'put') await Promise.all(calls.map((call) => call()))
    else await calls[number % copies]?.()
    return true
  })
  process.stdout.write(`${JSON.stringify(figures)}\n`, () => process.exit(0))
  return new Promise(() => undefined)
}

export async function startBareTls(): Promise<BenchStore> {
  const script = process.argv[1] as string
  const authority = await createAuthority('bench')
  const own = await issueCertificate(authority, { role: 'storage', node: 'bare', hosts: [host] })
  const pids: number[] = []
  const ports: number[] = []
  for (let i = 0; i < copies; i++) {
    const child = fork(script, ['--tls-server'])
    stopAtEnd(() => endProcess(child, 'SIGKILL'))
    child.send(own)
    const [port] = (await once(child, 'message')) as [number]
    pids.push(child.pid as number)
    ports.push(port)
  }
  const run = async (work: Work): Promise<Figures> => {
    const watch = new ProcessWatch({ stores: pids })
    try {
      const task: LoadTask = { ca: authority.cert, ports, work }
      const load = spawn(process.execPath, [script, '--tls-load', JSON.stringify(task)], {
        stdio: ['ignore', 'pipe', 'inherit'],
      })
      return figuresOf(work, JSON.parse(await outputOf(load)) as LoopFigures, watch)
    } finally {
      watch.stop()
    }
  }
  return { name: 'bare TLS', can: (work) => work.bytes >= largeBytes, run }
}
