/** The processes of one start of a server: the real meta and storage nodes, under a model of their supervisor. */

import { brokenAssertionIn } from '../../base/assert.ts'
import { createMetaNode, type MetaNode } from '../../meta/meta.ts'
import { addressOf } from '../../model/address.ts'
import { type Assignment, memberAddresses, storagePortOffset } from '../../model/enrollment/machines.ts'
import { asStoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import { BackupDisk } from '../../server/backups/disk.ts'
import type { MetaProcess } from '../../server/member/member.ts'
import { serveNewestBackup } from '../../server/restore/other-machines.ts'
import type { Client, Death } from '../../server/start/ports.ts'
import { noDiskReason } from '../../storage/disks.ts'
import { createStorageNode } from '../../storage/storage.ts'
import { killProcess } from '../cluster/context.ts'
import { masterKeyOnly, metaConfig } from '../cluster/meta-config.ts'
import { bystander } from '../cluster/run.ts'
import type { SimProcess } from '../world/clock.ts'
import type { SimDataDirectory } from '../world/directories.ts'
import type { LoggedEvent } from '../world/sinks.ts'
import { firstPort, type RecoveryContext, timers } from './context.ts'
import type { ServerDisk } from './disk.ts'
import { enrollmentDriver, withEnrollmentTls } from './pki.ts'

const restartMs = 3000
const stopMs = 10_000

export interface ServerPlace {
  readonly name: string
  readonly host: string
  readonly data: SimDataDirectory
  readonly disks: readonly ServerDisk[]
  /** Prints a line for the operator. */
  readonly say: (line: string) => void
}

interface Child {
  readonly host: SimProcess
  node?: { stop(): Promise<void>; ready(): boolean; notReady?(): string | undefined }
  stopped?: Promise<void>
}

type Launch = (child: Child, env: Env, exit: (error: unknown) => void) => Promise<void>

export class SimSupervisor implements MetaProcess {
  /** The process of `holdfast server` itself. */
  readonly host: SimProcess
  readonly env: Env
  id: string | undefined
  metaNode: MetaNode | undefined
  onDeath: (death: Death) => void = () => {}
  beforeRestart: () => Promise<void> = async () => {}
  readonly #context: RecoveryContext
  readonly #place: ServerPlace
  /** By name. A child that is no longer here is not restarted. */
  readonly #children = new Map<string, Child>()
  readonly #hosts: SimProcess[] = []

  constructor(context: RecoveryContext, place: ServerPlace) {
    this.#context = context
    this.#place = place
    this.host = bystander(place.name)
    this.env = this.#envOf(this.host)
  }

  /** Damage explains many logged errors. The oracle judges the outcome. */
  #envOf(host: SimProcess): Env {
    this.#hosts.push(host)
    const isExcused = ({ event }: LoggedEvent): boolean =>
      event !== 'the metadata is wrong' || this.#context.hasWrongRecord === true
    return { ...this.#context.env(host, isExcused), crypto: this.#context.crypto }
  }

  #kill(host: SimProcess): void {
    killProcess(host, this.#context.net)
    // An abort from outside can still wake its code, which must then get no further.
    host.paused = true
  }

  get processes(): SimProcess[] {
    return this.#hosts.filter(({ alive }) => alive)
  }

  killAll(): void {
    for (const host of this.#hosts) this.#kill(host)
  }

  #end(child: Child): Promise<void> {
    const limit = new Promise<void>((resolve) => this.env.clock.after(stopMs, resolve))
    child.stopped ??= Promise.race([child.node?.stop().catch(() => undefined), limit]).then(() =>
      this.#kill(child.host),
    )
    return child.stopped
  }

  #spawn(name: string, launch: Launch): void {
    if (!this.host.alive) return
    const child: Child = { host: bystander(`${this.#place.name}/${name}`) }
    this.#children.set(name, child)
    const exit = (error: unknown): void => {
      if (!child.host.alive || child.stopped !== undefined) return
      this.#restart(name, child, launch, error).catch((cause: unknown) => this.#context.fail(cause))
    }
    launch(child, this.#envOf(child.host), exit).catch(exit)
  }

  async #restart(name: string, child: Child, launch: Launch, thrown: unknown): Promise<void> {
    const error = asStoreError(thrown, 'run the node')
    if (error.code === 'INTERNAL' && !(this.#context.hasWrongRecord && brokenAssertionIn(thrown))) throw thrown
    const message = `node ${name} ended (${error.code}): ${error.message}`
    this.#place.say(message)
    await this.#end(child)
    this.onDeath({ isMeta: name === 'meta', restarts: true, reason: error.code, message })
    await new Promise<void>((resolve) => this.env.clock.after(restartMs, resolve))
    await this.beforeRestart()
    if (this.#children.get(name) === child) this.#spawn(name, launch)
  }

  get areNodesReady(): boolean {
    return [...this.#children.values()].every(({ node }) => node?.ready() === true)
  }

  /** True if the meta node has ended by itself. */
  get hasEnded(): boolean {
    return this.#children.get('meta')?.host.alive === false
  }

  async #stop(name: string): Promise<void> {
    const child = this.#children.get(name)
    this.#children.delete(name)
    if (child !== undefined) await this.#end(child)
  }

  /** Starts the meta node. Without an assignment it is the only member. */
  start(id: string, assignment: () => Assignment | undefined): void {
    const { net, crypto, masterKey, random, compactEntries } = this.#context
    const { name: machine, data } = this.#place
    const address = addressOf(this.#place.host, firstPort)
    this.id = id
    this.#spawn('meta', async (child, env, exit) => {
      const others = (assignment()?.members ?? []).filter((peer) => peer.id !== id && peer.address !== address)
      const directory = data.at('meta')
      const own = { id, machine, listen: address, advertise: [address], peers: [...others, { id, address }] }
      const witness = assignment()?.role === 'witness'
      const secrets = witness ? { masterKey: undefined } : { masterKey, enrollment: enrollmentDriver }
      const node = createMetaNode(
        { ...env, security: { ...masterKeyOnly(crypto, random), ...secrets } },
        directory.metaStores(env.entropy, child.host),
        { ...metaConfig(0, 1, timers), ...this.#context.tuning?.meta, ...own, witness, dataDir: directory.path },
        { compactEntries, trailingEntries: Math.floor(compactEntries / 4), retainBytes: 200 * compactEntries },
      )
      child.node = node
      this.metaNode = node
      node.onFatal(exit)
      node.bind(withEnrollmentTls(net.listen(child.host, [address])))
      await node.start()
    })
  }

  /** Stops the meta node. */
  async stop(): Promise<void> {
    await this.#stop('meta')
    this.id = undefined
  }

  startStorage(
    id: string,
    paths: () => readonly string[],
    assignment: () => Assignment,
    acceptsEmpty: () => boolean,
  ): Client {
    const name = `storage-${id}`
    const advertise = [addressOf(this.#place.host, firstPort + storagePortOffset)]
    const client = {
      title: `storage node ${id}`,
      seeds: [] as string[],
      isReady: async () => {
        const node = this.#children.get(name)?.node
        return node?.ready() === true || node?.notReady?.() === noDiskReason
      },
      replace: (whileStopped?: () => Promise<void>) =>
        this.#stop(name)
          .then(whileStopped)
          .finally(() => this.#spawn(name, launch)),
    }
    const launch: Launch = async (child, env, exit) => {
      const { zone, name: machine } = assignment()
      const meta = memberAddresses(assignment())
      client.seeds = meta
      const own = this.#place.disks.filter(({ directory }) => paths().includes(directory.path))
      const disks = own.filter(({ isDead }) => !isDead)
      // As a real node does. The leader removes a disk that is neither open nor a fault.
      const faults = own.flatMap(({ directory: { path }, isDead }) =>
        isDead ? { path, reason: 'EIO: i/o error' } : [],
      )
      const engines = await Promise.all(
        disks.map((disk) => disk.open(env, child.host, id, this.#context.tuning?.diskSizes)),
      )
      const { tuning } = this.#context
      const { heartbeatMs, suspectMs } = tuning?.meta.health ?? timers.health
      const times = { heartbeatMs, metaSilenceMs: tuning?.metaSilenceMs ?? suspectMs }
      const config = { id, zone, machine, advertise, meta, faults, ...times, acceptsEmpty: acceptsEmpty() }
      const node = createStorageNode(env, engines, config, exit)
      child.node = node
      const server = this.#context.net.listen(child.host, advertise)
      node.bind(server)
      const backupDisks = disks.map(({ directory }) => new BackupDisk(env, directory.diskPort(child.host)))
      serveNewestBackup(server, env, backupDisks, this.#place.data.path)
      node.start()
    }
    this.#spawn(name, launch)
    return client
  }

  async stopClients(): Promise<void> {
    for (const name of this.#children.keys()) if (name !== 'meta') await this.#stop(name)
  }

  async stopAll(): Promise<void> {
    await this.stopClients()
    await this.stop()
  }
}
