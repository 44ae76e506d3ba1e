/**
 * Concurrent S3 clients on every machine of a cluster, which record their history for a linearizability check.
 *
 * Every put has a unique body, and its ETag is the register's value, so a listing shows values too. No request is repeated.
 */

import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'chai'
import { Prng } from '../../../src/base/prng.ts'
import type { Operation, RegisterOp } from '../../../src/sim/check/register.ts'
import type { RawReply, RawRequest } from '../s3/requests.ts'
import type { TestMachine } from '../server/machines.ts'

const positions = [0, 1, 2]
/** A key is abandoned after this many writes of unknown outcome, because each doubles the checker's work. */
const openMax = 5
const refusedPauseMs = 100

/** `refused`: the request had no effect. `unknown`: it may take effect at any later time. */
type Answer = RawReply | 'refused' | 'unknown'

export type Gateway = Pick<TestMachine, 'name' | 's3Client'>

interface Client {
  readonly name: string
  readonly machine: Gateway
  readonly send: (request: RawRequest) => Promise<RawReply>
}

function etagOf(body: string | Buffer): string {
  return createHash('md5').update(body).digest('hex')
}

export class S3HistoryClients {
  readonly operations: Operation[] = []
  readonly #bucket: string
  readonly #loops: Promise<unknown>
  readonly #open = new Map<string, number>()
  readonly #seen = new Map<string, string>()
  readonly #acknowledged = new Map<Gateway, number>()
  #values = 0
  #isStopped = false

  /** Starts two clients for each machine. */
  constructor(machines: readonly Gateway[], bucket: string, seed: number) {
    this.#bucket = bucket
    const loops = machines.flatMap((machine) =>
      [1, 2].map((number) => this.#run({ name: `${machine.name}${number}`, machine, send: machine.s3Client() }, seed)),
    )
    this.#loops = Promise.all(loops)
    this.#loops.catch(() => (this.#isStopped = true))
  }

  /** The writes that this machine has acknowledged. */
  writesOf(machine: Gateway): number {
    return this.#acknowledged.get(machine) ?? 0
  }

  /** True after `stop`, and after a reply that no store may give. */
  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Rejects if a client got a reply that no store may give. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#loops
  }

  async #run(client: Client, seed: number): Promise<void> {
    const random = new Prng(seed).fork(client.name)
    while (!this.#isStopped) {
      const key = this.#key(random.below(positions.length))
      const what = random.unit()
      if (what < 0.35) await this.#get(client, key)
      else if (what < 0.45) await this.#list(client)
      else if (what < 0.65) await this.#put(client, key, {})
      else if (what < 0.82) await this.#put(client, key, { onValue: this.#seen.get(key) ?? etagOf('') })
      else if (what < 0.92) await this.#put(client, key, { onVersion: 0 })
      else await this.#write(client, key, { kind: 'delete' }, { method: 'DELETE', path: this.#path(key) })
    }
  }

  #key(position: number): string {
    for (let life = 0; ; life++) {
      const key = `k${position}.${life}`
      if ((this.#open.get(key) ?? 0) < openMax) return key
    }
  }

  #path(key: string): string {
    return `/${this.#bucket}/${key}`
  }

  async #send(client: Client, request: RawRequest): Promise<Answer> {
    try {
      const reply = await client.send(request)
      return reply.status >= 500 ? 'unknown' : reply
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'ECONNRESET' || code === 'EPIPE') return 'unknown'
      if (code !== 'ECONNREFUSED') throw error
      await sleep(refusedPauseMs)
      return 'refused'
    }
  }

  async #put(client: Client, key: string, condition: { onValue?: string; onVersion?: 0 }): Promise<void> {
    // Every fourth body is large enough for chunks on the storage nodes.
    const body = `${++this.#values}`.padEnd(this.#values % 4 === 0 ? 200_000 : 100)
    const value = etagOf(body)
    const headers = {
      ...(condition.onValue !== undefined && { 'if-match': `"${condition.onValue}"` }),
      ...(condition.onVersion === 0 && { 'if-none-match': '*' }),
    }
    const op: RegisterOp =
      Object.keys(headers).length === 0 ? { kind: 'put', value } : { kind: 'cas', value, ...condition }
    await this.#write(client, key, op, { method: 'PUT', path: this.#path(key), body, headers })
  }

  async #write(client: Client, key: string, op: RegisterOp, request: RawRequest): Promise<void> {
    const sent = { client: client.name, key, op, call: performance.now() }
    const answer = await this.#send(client, request)
    if (answer === 'refused') return
    if (answer === 'unknown') {
      this.operations.push({ ...sent, return: undefined, result: undefined })
      this.#open.set(key, (this.#open.get(key) ?? 0) + 1)
      return
    }
    expect(answer.status, answer.text).to.be.oneOf(op.kind === 'cas' ? [200, 404, 412] : [200, 204])
    const ok = answer.status < 300
    // S3 does not say whether a delete found an object.
    this.operations.push({ ...sent, return: performance.now(), result: op.kind === 'delete' ? undefined : { ok } })
    if (ok) this.#acknowledged.set(client.machine, this.writesOf(client.machine) + 1)
    if (ok && 'value' in op) this.#seen.set(key, op.value)
  }

  #saw(client: Client, key: string, call: number, value: string | undefined): void {
    const result = { ok: true, value }
    this.operations.push({ client: client.name, key, op: { kind: 'get' }, call, return: performance.now(), result })
  }

  async #get(client: Client, key: string): Promise<void> {
    const call = performance.now()
    const answer = await this.#send(client, { path: this.#path(key) })
    if (typeof answer === 'string') return
    if (answer.code === 'NoSuchKey') return this.#saw(client, key, call, undefined)
    expect(answer.status, answer.code).to.equal(200)
    expect(answer.headers.etag).to.equal(`"${etagOf(answer.bytes)}"`)
    this.#saw(client, key, call, etagOf(answer.bytes))
  }

  /** A listing is a read of every key in use. */
  async #list(client: Client): Promise<void> {
    const call = performance.now()
    const answer = await this.#send(client, { path: `/${this.#bucket}?list-type=2` })
    if (typeof answer === 'string') return
    expect(answer.status, answer.text).to.equal(200)
    const entries = [...answer.text.matchAll(/<Key>(.*?)<\/Key>.*?<ETag>.*?([0-9a-f]{32})/g)]
    const etags = new Map(entries.map(([, key, etag]) => [key, etag]))
    for (const key of positions.map((position) => this.#key(position))) this.#saw(client, key, call, etags.get(key))
  }
}
