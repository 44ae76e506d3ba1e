/** Runs the nodes and services of a machine that has joined, and follows what the cluster assigns to it. */

import { setTimeout as sleep } from 'node:timers/promises'
import { addressOf } from '../../model/address.ts'
import type { Assignment } from '../../model/enrollment/machines.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import type { Env } from '../../ports/env.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { Enrollment } from '../enrollment/enrollment.ts'
import { type ClusterFile, writeClusterFile } from '../local/cluster-file.ts'
import { httpOf, isReady } from '../local/node-http.ts'
import { followJobs } from '../supervisor/jobs.ts'
import { type Child, type ChildSpec, failureOf, type Supervisor } from '../supervisor/supervisor.ts'
import { localHost } from './addresses.ts'
import { applyStartFile, type StartFile } from './apply-file.ts'
import {
  certificateOf,
  consoleArguments,
  gatewayArguments,
  type Layout,
  memberAddresses,
  replicatorArguments,
  storageArguments,
  storagePort,
} from './child-arguments.ts'
import { inspectDisks } from './checks/directories.ts'
import { clusterFileOf } from './cluster-entry.ts'
import { MemberBackups } from './member-backups.ts'
import { checkNotOutdated, type MetaMember } from './meta-member.ts'
import { untilValid, withOwnClient } from './own-client.ts'
import { createBuckets, openAsAdmin, type Presets } from './presets.ts'
import type { SavedState } from './saved-state.ts'

export interface MachineContext {
  readonly env: Pick<Env, 'clock' | 'log'>
  readonly layout: Layout
  readonly state: SavedState
  readonly supervisor: Supervisor
  readonly member: MetaMember
  readonly say: (line: string) => void
}

export interface MachineStart {
  readonly enrollment: Enrollment
  /** The disks of each storage node. */
  readonly disks: ReadonlyMap<string, readonly string[]>
  readonly presets: Presets
  readonly startFile: StartFile | undefined
  /** `replicas`: how many a new object gets, if the cluster has said so. */
  readonly onReady: (cluster: ClusterFile, replicas: number | undefined) => void
}

const pollMs = 20
/** A machine that is not ready by then says what it waits for, and polls less often. */
const slowMs = 10_000
const slowPollMs = 500
const verdictMs = 5000

export class Machine {
  readonly #context: MachineContext
  readonly #start: MachineStart
  readonly #stopping = new AbortController()
  readonly #tasks = new Set<Promise<void>>()
  /** The members that each running client was started with. */
  readonly #seeds = new Map<string, readonly string[]>()
  readonly #backups: MemberBackups
  #failure: StoreError | undefined
  #isReady = false
  #jobs: AbortController | undefined
  #lastWritten = ''

  constructor(context: MachineContext, start: MachineStart) {
    this.#context = context
    this.#start = start
    this.#backups = new MemberBackups(context.env, context.layout.settings)
  }

  get #assignment(): Assignment {
    return this.#start.enrollment.assignment
  }

  /** Resolves when `signal` has aborted and all children have stopped. Rejects if the machine cannot go on. */
  async run(signal: AbortSignal): Promise<void> {
    const { supervisor } = this.#context
    const stopping = this.#stopping.signal
    const stop = (): void => this.#stopping.abort()
    if (signal.aborted) stop()
    signal.addEventListener('abort', stop)
    supervisor.onChange = () => this.#save()
    supervisor.onDeath = (child, { title, restarts }) => {
      if (!restarts) this.#spawn(() => this.#failWith(child, title))
      else if (child.kind === 'meta') this.#spawn(() => this.#followMember())
    }
    this.#spawn(() => this.#startAll())
    if (!stopping.aborted) await new Promise((resolve) => stopping.addEventListener('abort', resolve))
    this.#backups.stop()
    this.#jobs?.abort()
    // A hung disk can keep a backup from ending.
    await Promise.race([Promise.all(this.#tasks), sleep(slowMs, undefined, { ref: false })])
    await supervisor.stopAll()
    this.#save()
    if (this.#failure !== undefined) throw this.#failure
  }

  #fail(error: StoreError): void {
    if (this.#stopping.signal.aborted) return
    this.#failure = error
    this.#stopping.abort()
  }

  async #failWith(child: Child, title: string): Promise<void> {
    const failure = new StoreError('UNAVAILABLE', `${title} ${failureOf(child)}`, { outcome: 'definite' })
    // If the cluster refuses the whole machine, `follow` is about to say why and what to do.
    const isRefused = ['UNAUTHENTICATED', 'PERMISSION_DENIED'].includes(child.exitReason)
    if (isRefused) await sleep(verdictMs, undefined, { signal: this.#stopping.signal })
    throw failure
  }

  /** A task that rejects stops the machine. */
  #spawn(task: () => Promise<void>): void {
    if (this.#stopping.signal.aborted) return
    const running: Promise<void> = task()
      .catch((error: unknown) => this.#fail(asStoreError(error, 'run the server')))
      .finally(() => this.#tasks.delete(running))
    this.#tasks.add(running)
  }

  /** Tells the cluster a new address, and then follows it until the machine stops. */
  async #followCluster(): Promise<void> {
    const { env, layout, member, say } = this.#context
    const { enrollment } = this.#start
    const { signal } = this.#stopping
    const { host, port, nodeListen: listenHost, webNames: s3Names } = layout.addresses
    const options = { log: env.log, s3Names, seeds: layout.settings.join === undefined ? [] : [layout.settings.join] }
    const [before, now] = [addressOf(this.#assignment.host, this.#assignment.port), addressOf(host, port)]
    if (before !== now) {
      // The leader may be this machine's own meta node, which already has the new address.
      const seeds = [...(this.#assignment.member === undefined ? [] : [now]), ...options.seeds]
      await enrollment.move({ ...options, seeds, host, port, listenHost, signal })
      say(`this machine has moved from ${before} to ${now}`)
    }
    const checkIncarnation = (incarnation: number): Promise<void> => checkNotOutdated(layout.settings.dir, incarnation)
    const onChange = (): void => this.#spawn(() => this.#followAssignment())
    this.#spawn(() =>
      enrollment.follow({ ...options, lostMemberId: () => member.lostId, checkIncarnation, onChange }, signal),
    )
  }

  async #startAll(): Promise<void> {
    const { layout, say, state } = this.#context
    const { signal } = this.#stopping
    const { gatewayId } = this.#assignment
    const onWait = (error: unknown): void =>
      say(`waiting for the cluster to renew a certificate: ${asStoreError(error, 'read it').message}`)
    await this.#followMember()
    await this.#followCluster()
    this.#save()
    for (const id of this.#start.disks.keys())
      await untilValid(certificateOf(layout.settings, 'storage', id), onWait, signal)
    const pages = this.#startStorage()
    let replicas: () => Promise<number | undefined> = async () => undefined
    if (gatewayId !== undefined) {
      await untilValid(certificateOf(layout.settings, 'gateway', gatewayId), onWait, signal)
      // The buckets come first, because a client may take an open S3 port to mean that they exist.
      await createBuckets(
        this.#start.presets,
        layout.settings.dir,
        memberAddresses(this.#assignment),
        state,
        say,
        signal,
      )
      await this.#applyFile()
      pages.set('the S3 gateway', this.#startServices(gatewayId))
      const opened = await this.#followJobs(gatewayId)
      replicas = async () => (await opened.admin.defaults.get({ timeoutMs: 2000, signal })).currentReplicas
    } else if (this.#start.startFile !== undefined)
      say('--apply is ignored, because a storage machine has no admin key')
    await this.#untilReady(pages)
    await this.#saveState()
    this.#isReady = true
    this.#save()
    const count = await replicas().catch(() => undefined)
    if (!signal.aborted) this.#start.onReady(this.#content(), count)
    this.#followBackups()
  }

  /** If the cluster is slow to answer, the start goes on and the file is applied later. */
  async #applyFile(): Promise<void> {
    const { startFile } = this.#start
    if (startFile === undefined) return
    const open = (): Promise<Store> => openAsAdmin(this.#context.layout.settings.dir, memberAddresses(this.#assignment))
    const applied = applyStartFile(startFile, open, this.#context, this.#stopping.signal)
    this.#spawn(() => applied)
    await Promise.race([applied, sleep(slowMs, undefined, { ref: false })])
  }

  #startChild(spec: Omit<ChildSpec, 'restarts' | 'args'>, args: (assignment: Assignment) => string[]): Child {
    this.#stopping.signal.throwIfAborted()
    return this.#context.supervisor.start({
      ...spec,
      // A failed node may have left this process in any state, so the whole process must be restarted.
      restarts: !this.#context.layout.settings.single,
      args: () => {
        this.#seeds.set(`${spec.kind}/${spec.id}`, memberAddresses(this.#assignment))
        return args(this.#assignment)
      },
    })
  }

  /** Returns the address of each node by its title. */
  #startStorage(): Map<string, string> {
    const { layout } = this.#context
    const pages = new Map<string, string>()
    for (const [id, disks] of this.#start.disks) {
      const port = storagePort(this.#assignment, id)
      const title = `storage node ${id}`
      const logName = this.#start.disks.size === 1 ? 'storage' : `storage-${id}`
      // A hung disk blocks its share of the threads.
      const defaults = { UV_THREADPOOL_SIZE: String(Math.min((disks.length + 1) * 8, 1024)) }
      this.#startChild({ id, kind: 'storage', title, logName, defaults }, (assignment) => {
        // After the first start, an empty directory is an unmounted disk again.
        const acceptsEmpty = layout.settings.acceptsEmpty && !this.#isReady
        return storageArguments(layout, assignment, { id, port, disks, acceptsEmpty })
      })
      pages.set(title, addressOf(localHost(layout.addresses.nodeListen), port))
    }
    return pages
  }

  /** Returns the address of the gateway. */
  #startServices(id: string): string {
    const { layout } = this.#context
    this.#startChild({ id: 'gateway', kind: 'gateway', title: 'the S3 gateway' }, (now) =>
      gatewayArguments(layout, now, id, [...this.#start.disks.values()].flat()),
    )
    this.#startChild({ id: 'console', kind: 'gateway', title: 'the console' }, (now) =>
      consoleArguments(layout, now, id),
    )
    return addressOf(localHost(layout.addresses.webListen), layout.addresses.s3Port)
  }

  /** Resolves to the client that it uses. */
  #followJobs(id: string): Promise<Store> {
    const { env, layout, supervisor } = this.#context
    const args = (): string[] => replicatorArguments(layout, this.#assignment, id)
    this.#jobs?.abort()
    this.#jobs = new AbortController()
    const { signal } = this.#jobs
    const files = certificateOf(layout.settings, 'gateway', id)
    this.#seeds.set('jobs', memberAddresses(this.#assignment))
    return new Promise((resolve, reject) => {
      this.#stopping.signal.throwIfAborted()
      const follow = (store: Store): Promise<void> => {
        resolve(store)
        return followJobs(store, supervisor, args, signal)
      }
      this.#spawn(() => withOwnClient(env, memberAddresses(this.#assignment), files, follow).finally(reject))
    })
  }

  async #untilReady(pages: ReadonlyMap<string, string>): Promise<void> {
    const startMs = performance.now()
    let isSlow = false
    for (const [title, address] of pages) {
      while (!(await isReady(httpOf(address)))) {
        if (!isSlow && performance.now() - startMs > slowMs) {
          isSlow = true
          const members = memberAddresses(this.#assignment).join(', ')
          const logs = `${this.#context.layout.settings.dir}/logs`
          this.#context.say(
            `${title} is not ready yet. It needs a majority of the meta members (${members}); see ${logs}`,
          )
        }
        await sleep(isSlow ? slowPollMs : pollMs, undefined, { signal: this.#stopping.signal })
      }
    }
  }

  /** Saves the options that have worked. From now on, an empty directory in the place of one of these disks is refused. */
  async #saveState(): Promise<void> {
    const { state, layout, say } = this.#context
    const before = state.current.disks
    const entries = (await inspectDisks(layout.settings)).flatMap((disk): [string, string][] => {
      const id = disk.state === 'used' ? disk.nodeId : before[disk.path]
      return id === undefined ? [] : [[disk.path, id]]
    })
    await state
      .update({ options: layout.settings.saved, disks: Object.fromEntries(entries), refusal: undefined })
      .catch((error: unknown) => {
        say(asStoreError(error, 'save the options').message)
      })
  }

  async #followMember(): Promise<void> {
    const { member } = this.#context
    const lostBefore = member.lostId
    await member.follow(this.#assignment)
    if (member.lostId !== lostBefore) this.#start.enrollment.refreshSoon()
  }

  async #followAssignment(): Promise<void> {
    await this.#followMember()
    this.#save()
    this.#followBackups()
    const members = memberAddresses(this.#assignment)
    const isStale = (name: string): boolean => this.#seeds.get(name)?.every((seed) => !members.includes(seed)) === true
    // A client learns the members from the cluster. One that never reached it, as an idle console, must be told.
    for (const child of this.#context.supervisor.children) {
      if (isStale(`${child.kind}/${child.id}`) && (!this.#isReady || child.id === 'console')) {
        await this.#context.supervisor.replace(child)
      }
    }
    const { gatewayId } = this.#assignment
    if (!this.#isReady && gatewayId !== undefined && isStale('jobs')) await this.#followJobs(gatewayId)
  }

  #followBackups(): void {
    if (this.#isReady) this.#spawn(() => this.#backups.follow(this.#assignment, this.#start.enrollment.sealedCaKey))
  }

  #content(): ClusterFile {
    const { layout, supervisor } = this.#context
    const { children } = supervisor
    const hasStopped = this.#stopping.signal.aborted && children.length === 0
    return clusterFileOf(layout, this.#assignment, {
      disks: this.#start.disks,
      children,
      isReady: this.#isReady,
      hasStopped,
    })
  }

  /** Writes cluster.json. A failure, such as a full disk, is only reported. */
  #save(): void {
    try {
      const content = this.#content()
      const text = JSON.stringify(content)
      if (text !== this.#lastWritten) writeClusterFile(this.#context.layout.settings.dir, content)
      this.#lastWritten = text
    } catch (error) {
      this.#context.say(isStoreError(error) ? error.message : `write cluster.json: ${(error as Error).message}`)
    }
  }
}
