/** Load and long requests for the tests of a gateway whose workers follow the load. */

import { readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { request as requestTls } from 'node:https'
import type { S3Access } from '../../../bench/peers/s3-store.ts'
import { Client, newObject } from '../../../bench/s3/client.ts'
import type { Connection } from '../../../bench/s3/connection.ts'
import { Signer } from '../../../bench/s3/signer.ts'
import type { TestMachine } from './machines.ts'

/** Workers end after five quiet seconds. */
export const growthVariables = { HOLDFAST_CORES: '4', HOLDFAST_BUCKETS: 'bench', HOLDFAST_SMALL_LIMITS: 'on' }

export function accessOf({ file }: TestMachine): S3Access {
  const { endpoint, ...key } = file.s3!
  const ca = endpoint.startsWith('https') ? readFileSync(file.security!.ca, 'utf8') : undefined
  return { ...key, endpoints: [new URL(endpoint).host], ...(ca && { ca }) }
}

export interface Load {
  /** The puts that were answered. */
  puts(): number
  /** Stops when `work` has settled. Rejects if that or a request has failed. No request is repeated. */
  whileWaiting(work: Promise<unknown>): Promise<void>
}

/** Keeps its connections open. Listings cost the server far more than this process, so they saturate it on a busy host too. */
export function fullLoad(access: S3Access): Load {
  const client = new Client(access)
  let [isOver, puts, next] = [false, 0, 0]
  const putAndGet = async (connection: Connection): Promise<void> => {
    while (!isOver) {
      const { path, payload } = newObject('load', next++, next % 50 === 0 ? 2 << 20 : 4096)
      await connection.put(path, payload)
      puts++
      await connection.get(path, payload)
    }
  }
  const list = async (): Promise<void> => {
    while (!isOver) await client.call('GET', '/bench?list-type=2&max-keys=300')
  }
  const running = Promise.all([
    client.connected(8, (connections) => Promise.all(connections.map(putAndGet))),
    ...Array.from({ length: 8 }, list),
  ])
  running.catch(() => (isOver = true))
  return {
    puts: () => puts,
    whileWaiting: async (work) => {
      await Promise.all([work.finally(() => (isOver = true)), running])
    },
  }
}

/** The answer to a GET on a connection of its own. Its body is not read yet. */
export function openAnswer(access: S3Access, target: string): Promise<IncomingMessage> {
  const [host = ''] = access.endpoints
  const [send, scheme] = access.ca === undefined ? [request, 'http'] : [requestTls, 'https']
  const options = { headers: new Signer(access).headers('GET', host, target), ca: access.ca, agent: false }
  return new Promise((resolve, reject) =>
    send(`${scheme}://${host}${target}`, options, resolve).on('error', reject).end(),
  )
}

/** Listens for new objects below `prefix`, as `mc watch` does. */
export async function listenForEvents(access: S3Access, prefix: string): Promise<{ text(): string; close(): void }> {
  const answer = await openAnswer(access, `/bench?events=s3%3AObjectCreated%3A%2A&prefix=${prefix}`)
  let text = ''
  answer.on('data', (piece: Buffer) => (text += piece.toString())).on('error', () => undefined)
  return { text: () => text, close: () => void answer.destroy() }
}

/** The established connections to the IPv4 port that the process holds. */
export function connectionsHeld(pid: number, port: number): number {
  const linkOf = (fd: string): string => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`)
    } catch {
      return ''
    }
  }
  const held = new Set(readdirSync(`/proc/${pid}/fd`).map(linkOf))
  const rows = readFileSync(`/proc/${pid}/net/tcp`, 'latin1')
    .split('\n')
    .map((line) => line.trim().split(/ +/))
  return rows.filter(
    (row) =>
      row[3] === '01' && Number.parseInt(row[1]?.split(':')[1] ?? '', 16) === port && held.has(`socket:[${row[9]}]`),
  ).length
}
