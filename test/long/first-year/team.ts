/** A team's machines, and all data that it expects to find on them. */

import { readFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { expect } from 'chai'
import { quoted } from '../../../src/drills/schedule.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import type { Fsck } from '../../../src/sdk/api/maintenance-types.ts'
import { type Chat, startChat } from '../../support/alerts/chat.ts'
import { content, sha256 } from '../../support/content.ts'
import { Dialer } from '../../support/endpoint/client.ts'
import { home, type Host } from '../../support/guides/host.ts'
import type { Site } from '../../support/guides/site.ts'
import type { Application, Endpoint } from './application.ts'
import type { BusyVolume } from './busy-volume.ts'
import { dataDirectory } from './machines.ts'

export const volumeBytes = 16 * 2 ** 20
const volumeWriteBytes = 2 ** 20
const volumeUrl = 'nbd://127.0.0.1/vm1'

/** Copies a private file between the user's home directories. */
export async function carry(name: string, from: Host, to: Host): Promise<void> {
  await to.run(`umask 077; base64 -d >${name}`, readFileSync(from.outside(`${home}/${name}`), 'base64'))
}

export class Team {
  readonly site: Site
  readonly dialer: Dialer
  readonly chat: Chat
  /** Those that run. */
  servers: Host[] = []
  /** The clients get it once, from release 0.4.0. */
  ca = ''
  readonly applications: Record<string, Application> = {}
  /** What vm1 must hold, once it exists. */
  volume: Uint8Array | undefined
  /** It uses a second volume. */
  guest: BusyVolume | undefined
  /** The SHA-256 of each snapshot. */
  readonly snapshots = new Map<string, string>()
  #rounds = 0

  private constructor(site: Site, chat: Chat) {
    this.site = site
    this.chat = chat
    this.dialer = new Dialer(site.own.machine)
  }

  static async start(site: Site): Promise<Team> {
    return new Team(site, await startChat(site.own.machine, site.own.address))
  }

  /** The machine on which the commands run. */
  get first(): Host {
    return this.servers[0]!
  }

  endpoint({ address }: Host = this.first): Endpoint {
    return { url: `https://${address}:7480`, ca: this.ca }
  }

  /** Runs a script in a root shell. Resolves to stdout and stderr. */
  run(script: string): Promise<string> {
    return this.first.run(`sudo bash -e -o pipefail -c ${quoted([script])} 2>&1`)
  }

  /** The JSON of a command, whatever its exit code. */
  async report<T>(words: string): Promise<T> {
    return JSON.parse((await this.first.attempt(`sudo holdfast ${words} --json --dir ${dataDirectory}`)).stdout) as T
  }

  /** Repeats `check` until it stops throwing. It polls slowly, because most checks start a process. */
  async until(what: string, check: () => Promise<unknown>): Promise<void> {
    await this.site.until(what, async () => {
      await delay(1000)
      await check()
      return true
    })
  }

  /** `tolerated` names the findings that may keep the verdict from `healthy`. */
  untilHealthy(...tolerated: readonly string[]): Promise<void> {
    return this.until('a healthy cluster', async () => {
      const { verdict, codes, meta, nodes, gateways, tolerance } = await this.report<ClusterStatus>('status')
      const up = [
        meta.filter(({ role, reachable }) => reachable && role !== 'learner'),
        nodes.filter(({ health }) => health === 'up'),
        gateways.filter(({ state }) => state === 'up'),
      ]
      for (const { length } of up) expect(length, JSON.stringify(codes)).to.equal(this.servers.length)
      expect(tolerance?.data.machines, 'the machines that the data can lose').to.be.at.least(1)
      if (verdict === 'healthy') return
      const others = codes.filter(({ code }) => !tolerated.includes(code))
      expect(others, JSON.stringify(codes)).to.eql([])
    })
  }

  /** Writes through every gateway and to the volume, and then reads all data of the year. */
  async work(): Promise<void> {
    const round = ++this.#rounds
    for (const host of this.servers) {
      for (const application of Object.values(this.applications))
        await application.put(this.endpoint(host), { [`2026/${round}-${host.number}`]: 20_000 * host.number })
    }
    if (this.volume !== undefined) {
      // Each write covers half of the one before it.
      const [offset, bytes] = [(round * volumeWriteBytes) / 2, content(-round, volumeWriteBytes)]
      const write = `qemu-io -f raw -c 'write -s blocks ${offset} ${bytes.length}' -c flush ${volumeUrl}`
      await this.site.own.run(`base64 -d >blocks; ${write}`, Buffer.from(bytes).toString('base64'))
      this.volume.set(bytes, offset)
    }
    await this.guest?.expectRunning()
    await this.verify()
  }

  async verify(): Promise<void> {
    const serverOf = (at: number): Host => this.servers[(this.#rounds + at) % this.servers.length]!
    await Promise.all(Object.values(this.applications).map((one, at) => one.verify(this.endpoint(serverOf(at)))))
    if (this.volume === undefined) return
    // An export reads from the cluster, whereas the NBD gateway could answer from its cache.
    await this.run('holdfast volume snapshot vm1 check')
    for (const [name, sum] of [...this.snapshots, ['vm1@check', sha256(this.volume)]])
      expect(await this.run(`holdfast volume export ${name} - | sha256sum`), name).to.include(sum)
    await this.run('holdfast volume rm vm1@check')
  }

  /** Also reads every replica and stripe. */
  async expectWhole(): Promise<void> {
    await this.work()
    await this.untilHealthy()
    const report = await this.report<Fsck>('fsck --deep')
    expect(report, JSON.stringify(report)).to.include({ verdict: 'whole', copiesUnread: 0 })
    expect(report.copiesRead).to.be.above(0)
  }
}
