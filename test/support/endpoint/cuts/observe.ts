/** Applies a cut while clients put objects to each gateway and poll its readiness. */

import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { Signer } from '../../../../bench/s3/signer.ts'
import { content } from '../../content.ts'
import { until } from '../../processes.ts'
import { Client, type Reply } from '../client.ts'
import { bucket } from '../site.ts'
import { type Cut, type CutName, cuts } from './cuts.ts'
import { type BlockMode, gatewayAddress, ports, type Rack, servers } from './rack.ts'
import type { RackStore, ServerEvent } from './rack-store.ts'

const pauseMs = 50
/** As in deploy/balancer. */
const checkTimeoutMs = 1000
/** Too large to be stored in the metadata. */
const body = content(1, 32 * 1024)

export interface CutOptions {
  readonly mode: BlockMode
  /** Sends no puts. */
  readonly isIdle: boolean
  /** The cut lasts at least this long. It then ends once the victim is out and the others write, or after `limitMs`. */
  readonly holdMs: number
  readonly limitMs: number
  /** The cut also lasts until the victim gives this reason. During a leadership transfer, it names the leader instead. */
  readonly reason?: RegExp | undefined
}

/** Times count from the start of the cut. They are undefined for what did not happen during it. */
export interface CutResult {
  /** The longest time between two successful puts at a gateway other than the victim, also during the healing. */
  readonly stallMs: number | undefined
  readonly failedPuts: number
  readonly handoverMs: number | undefined
  readonly elections: number
  readonly hasVictim: boolean
  /** The start of the victim's last run of failed checks, and the text of its last one. */
  readonly notReadyMs: number | undefined
  readonly reason: string | undefined
  readonly removedMs: number | undefined
  /** From the end of the cut until the victim is ready. */
  readonly returnMs: number | undefined
  /** The answers other than 200 of the other gateways. */
  readonly falseFailures: readonly string[]
  /** Acknowledged puts that were then missing or different. */
  readonly lost: number
}

class GatewayClients {
  readonly puts: { readonly path: string; readonly startMs: number; readonly endMs: number }[] = []
  readonly refusals: string[] = []
  failedPuts = 0
  readyMs = 0
  failing: { readonly sinceMs: number; readonly reason: string } | undefined
  readonly #store: RackStore
  readonly #host: string
  readonly #signer: Signer
  readonly #s3: Client
  readonly #admin: Client

  constructor(rack: Rack, store: RackStore, server: number) {
    this.#store = store
    this.#host = `${gatewayAddress(server)}:${ports.s3}`
    this.#signer = new Signer(store.key)
    this.#s3 = new Client(rack.dialer, `http://${this.#host}`)
    this.#admin = new Client(rack.dialer, `http://${gatewayAddress(server)}:${store.readiness.port}`)
  }

  send(method: string, path: string, bytes: Uint8Array | string = '', timeoutMs?: number): Promise<Reply> {
    const headers = this.#signer.headers(method, this.#host, path)
    return this.#s3.send({ method, path, headers, body: bytes }, timeoutMs)
  }

  async put(timeoutMs: number | undefined): Promise<void> {
    const [path, startMs] = [`/${bucket}/${randomUUID()}`, performance.now()]
    const reply = await this.send('PUT', path, body, timeoutMs).catch(() => undefined)
    if (reply?.status === 200) this.puts.push({ path, startMs, endMs: performance.now() })
    else this.failedPuts++
  }

  async check(): Promise<void> {
    const request = { method: 'GET', path: this.#store.readiness.path }
    const reply = await this.#admin.send(request, checkTimeoutMs).catch(() => undefined)
    if (reply?.status === 200) {
      this.readyMs = performance.now()
      this.failing = undefined
      return
    }
    const reason = reply?.bytes.toString().trim() ?? 'no answer'
    if (reply !== undefined) this.refusals.push(`${this.#host}: ${reason}`)
    this.failing = { sinceMs: this.failing?.sinceMs ?? performance.now(), reason }
  }

  writesSince(sinceMs: number): boolean {
    return (this.puts.at(-5)?.startMs ?? 0) > sinceMs
  }

  stallMs(sinceMs: number): number {
    const gaps = this.puts.map(({ endMs }, at) => (endMs > sinceMs ? endMs - this.puts[at - 1]!.endMs : 0))
    return Math.round(Math.max(...gaps))
  }

  async countLost(): Promise<number> {
    let lost = 0
    for (const { path } of this.puts) if (!(await this.send('GET', path)).bytes.equals(body)) lost++
    return lost
  }

  close(): void {
    this.#s3.destroy()
    this.#admin.destroy()
  }
}

export async function createBucket(rack: Rack, store: RackStore): Promise<void> {
  const clients = new GatewayClients(rack, store, 0)
  await until('the bucket exists', async () => [200, 409].includes((await clients.send('PUT', `/${bucket}`)).status))
  clients.close()
}

export async function observeCut(rack: Rack, store: RackStore, name: CutName, options: CutOptions): Promise<CutResult> {
  const { mode, isIdle, holdMs, limitMs, reason } = options
  const all = servers.map((server) => new GatewayClients(rack, store, server))
  let victim: GatewayClients | undefined
  const stopped = new AbortController()
  const repeat = async (step: () => Promise<void>): Promise<void> => {
    while (!stopped.signal.aborted) await step().then(() => pause(pauseMs))
  }
  const loops = all.map((one) => repeat(() => one.check()))
  // The victim's client gives up early, so that the run does not wait for TCP's backoff afterwards.
  if (!isIdle) loops.push(...all.map((one) => repeat(() => one.put(one === victim ? 2000 : undefined))))
  const serve = (sinceMs: number): Promise<unknown> =>
    until('all gateways serve', () => all.every((one) => one.readyMs > sinceMs && (isIdle || one.writesSince(sinceMs))))
  try {
    await serve(performance.now() + 1000)
    const cut: Cut = cuts[name](store.elections.at(-1)?.server ?? 0, rack.addresses)
    victim = all[cut.victim ?? -1]
    const others = all.filter((one) => one !== victim)
    const writers = isIdle || cut.stopsWrites === true ? [] : others
    const cutMs = performance.now()
    await rack.block(cut.blocks, mode)
    await pause(holdMs)
    const isOut = (): boolean => victim === undefined || performance.now() - (victim.failing?.sinceMs ?? Infinity) > 700
    const hasReason = (): boolean => reason?.test(victim?.failing?.reason ?? '') ?? true
    const isSettled = (): boolean =>
      isOut() && hasReason() && writers.every((one) => one.writesSince(performance.now() - 2000))
    while (!isSettled() && performance.now() - cutMs < limitMs) await pause(pauseMs)

    const after = (atMs: number | undefined): number | undefined => atMs && Math.round(atMs - cutMs)
    const since = (events: readonly ServerEvent[]): ServerEvent[] => events.filter(({ atMs }) => atMs > cutMs)
    const during = {
      handoverMs: after(since(store.elections)[0]?.atMs),
      notReadyMs: after(victim?.failing?.sinceMs),
      reason: victim?.failing?.reason,
      removedMs: after(since(store.removals).findLast(({ server }) => server === cut.victim)?.atMs),
    }
    const healedMs = performance.now()
    await rack.block([])
    await until('the victim is ready', () => victim?.failing === undefined)
    const returnMs = victim && Math.round(performance.now() - healedMs)
    await serve(performance.now())
    await store.recovered()
    stopped.abort()
    await Promise.all(loops)
    return {
      ...during,
      returnMs,
      hasVictim: victim !== undefined,
      stallMs: writers.length === 0 ? undefined : Math.max(...writers.map((one) => one.stallMs(cutMs))),
      failedPuts: writers.reduce((sum, one) => sum + one.failedPuts, 0),
      elections: since(store.elections).length,
      falseFailures: others.flatMap((one) => one.refusals),
      lost: (await Promise.all(all.map((one) => one.countLost()))).reduce((sum, lost) => sum + lost),
    }
  } finally {
    stopped.abort()
    for (const one of all) one.close()
  }
}
