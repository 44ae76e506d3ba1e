/** Checks the ports and the address of a machine before anything is started. */

import { connect, createServer, type Server } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { peerTimeout } from '../../../drivers/system/clock.ts'
import type { Timer } from '../../../ports/clock.ts'
import { addressOf } from '../../../model/address.ts'
import { storagePortOffset } from '../../../model/enrollment/machines.ts'
import { StoreError } from '../../../model/errors.ts'
import { neededPorts, withAdmin } from '../../../server/start/port-numbers.ts'
import type { Addresses } from '../addresses.ts'

const pollMs = 100
const reachMs = 3000

/** Resolves to the system's error code if the port cannot be used. */
function listen(host: string, port: number): Promise<Server | string> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? 'EIO'))
    server.listen({ host, port, exclusive: true }, () => resolve(server))
  })
}

function close(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()))
}

async function listenBy(endMs: number, host: string, port: number): Promise<Server> {
  for (;;) {
    const result = await listen(host, port)
    if (typeof result !== 'string') return result
    if (result !== 'EADDRINUSE') {
      const cause = result === 'EACCES' ? 'the port needs privileges' : 'it is not an address of this machine'
      throw new StoreError('USAGE', `cannot listen on ${addressOf(host, port)}: ${cause} (${result})`)
    }
    if (performance.now() >= endMs) {
      const advice =
        'stop the program that uses it, which may be another Holdfast, or give another --port, 100 or more away'
      throw new StoreError('PORT_IN_USE', `port ${port} on ${host} is taken: ${advice}`)
    }
    await sleep(pollMs)
  }
}

/** How many storage nodes have free ports, up to `wanted`. `checkPorts` reports a problem with those of the first. */
export async function freeStoragePorts({ nodeListen, port, s3Port }: Addresses, wanted: number): Promise<number> {
  for (let at = 1; at < wanted; at++) {
    for (const one of withAdmin(port + storagePortOffset + at)) {
      if (withAdmin(s3Port).includes(one)) return at
      const server = await listen(nodeListen, one)
      if (typeof server === 'string') return at
      await close(server)
    }
  }
  return wanted
}

interface PortCheck {
  /** False leaves out the meta node's ports. */
  readonly meta: boolean
  readonly storage: number
  readonly waitMs: number
  /** False leaves out those of S3 and the console. */
  readonly hasWeb?: boolean
}

/** Throws PORT_IN_USE if a port stays taken for `waitMs`, or USAGE. */
export async function checkPorts(
  addresses: Addresses,
  { meta, storage, waitMs, hasWeb = true }: PortCheck,
): Promise<void> {
  const { nodeListen, webListen } = addresses
  const { nodes, web } = neededPorts(addresses, { meta, storage })
  const endMs = performance.now() + waitMs
  for (const one of nodes) await close(await listenBy(endMs, nodeListen, one))
  for (const one of hasWeb ? web : []) await close(await listenBy(endMs, webListen, one))
}

/** Throws UNAVAILABLE unless the advertised address leads to this machine. For a machine that joins, the leader checks. */
export async function checkReachable({ host, port, nodeListen }: Addresses): Promise<void> {
  const server = await listenBy(0, nodeListen, port)
  const socket = connect({ host, port })
  let timer: Timer | undefined
  const failure = await new Promise<string | undefined>((resolve) => {
    server.once('connection', () => resolve(undefined))
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code))
    timer = peerTimeout(reachMs, () => resolve(`no connection within ${reachMs / 1000} s`))
  })
  timer?.cancel()
  socket.destroy()
  await close(server)
  if (failure === undefined) return
  const message = `${addressOf(host, port)} does not lead to this machine (${failure}): check --advertise and --listen`
  throw new StoreError('UNAVAILABLE', message, { outcome: 'definite' })
}
