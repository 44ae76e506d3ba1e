/** A secure cluster whose machines are enrolled, with real nodes that run inside the test's process. */

import { mkdirSync, readFileSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { redirectLog } from '../../../src/drivers/telemetry/log-json.ts'
import { initCertificates, issueNodeFiles, nodeFiles, readAuthority } from '../../../src/main/certs/directory.ts'
import { Enrollment, type FollowOptions } from '../../../src/server/enrollment/enrollment.ts'
import type { JoinOptions, JoinRequest } from '../../../src/server/enrollment/join.ts'
import { isPortFree } from '../../../src/main/local/ports.ts'
import { securityFiles } from '../../../src/main/local/security-files.ts'
import { openStore } from '../../../src/main/open-store.ts'
import { runEmbedded } from '../../../src/main/service/embedded.ts'
import type { Credentials, NodeRole } from '../../../src/model/access/security.ts'
import { addressOf } from '../../../src/model/address.ts'
import { type Assignment, storagePortOffset } from '../../../src/model/enrollment/machines.ts'
import type { StoreError } from '../../../src/model/errors.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { CreateTokenOptions } from '../../../src/sdk/enrollment/types.ts'
import { recordingLog } from '../../support/fakes/recording-log.ts'
import { freePort, until } from '../../support/processes.ts'
import { enrollmentEnv } from '../../../src/main/enrollment/compose.ts'

export const host = '127.0.0.1'

/** Its storage port is free too, and is never the first port of another machine. */
export async function firstPort(): Promise<number> {
  for (;;) {
    const port = await freePort()
    const storage = port + storagePortOffset
    if (port % 20 < 10 && (await isPortFree(host, storage)) && (await isPortFree(host, storage + 1000))) return port
  }
}

export interface Running<T = void> {
  readonly ended: Promise<T>
  stop(): Promise<T>
}

export interface Following extends Running<StoreError | undefined> {
  /** What `onChange` was called with. */
  readonly changes: Assignment[]
}

export class TestMachine {
  readonly site: Site
  readonly name: string
  readonly dir: string
  readonly port: number
  enrollment: Enrollment | undefined

  constructor(site: Site, name: string, dir: string, port: number) {
    this.site = site
    this.name = name
    this.dir = dir
    this.port = port
  }

  get address(): string {
    return addressOf(host, this.port)
  }

  get assignment(): Assignment {
    return (this.enrollment as Enrollment).assignment
  }

  files(role: NodeRole, id: string = this.name): ReturnType<typeof nodeFiles> {
    return nodeFiles(securityFiles(this.dir).certificates, role, id)
  }

  /** Without a token, it gets a new server token. */
  async join(request: Partial<JoinRequest> = {}, options: Partial<JoinOptions> = {}): Promise<Enrollment> {
    this.enrollment = await Enrollment.join(enrollmentEnv(this.dir), {
      address: this.site.first.address,
      token: options.token ?? (await this.site.token()),
      request: { name: this.name, host, port: this.port, s3Names: [], storageIds: [], ...request },
      listenHost: host,
      signal: new AbortController().signal,
      ...options,
    })
    return this.enrollment
  }

  async open(options?: { readonly host: string }): Promise<Enrollment> {
    this.enrollment = await Enrollment.open(enrollmentEnv(this.dir), options)
    return this.enrollment as Enrollment
  }

  follow(options: Partial<FollowOptions> = {}): Following {
    const controller = new AbortController()
    const changes: Assignment[] = []
    const all: FollowOptions = {
      log: recordingLog().log,
      s3Names: [],
      seeds: [],
      lostMemberId: () => undefined,
      ...options,
      onChange: (assignment) => {
        changes.push(assignment)
        options.onChange?.(assignment)
      },
    }
    const ended = (this.enrollment as Enrollment).follow(all, controller.signal).then(
      () => undefined,
      (error: StoreError) => error,
    )
    return { changes, ...this.site.track(ended, () => controller.abort()) }
  }

  #run(role: NodeRole, id: string, args: readonly string[]): Running {
    const { ca, cert, key } = this.files(role, id)
    redirectLog(id, () => undefined)
    let stop = (): void => undefined
    const stopped = new Promise<NodeJS.Signals>((resolve) => {
      stop = () => resolve('SIGTERM')
    })
    const tls = ['--tls-ca', ca, '--tls-cert', cert, '--tls-key', key]
    return this.site.track(runEmbedded([role, '--id', id, ...tls, ...args], stopped, {}), stop)
  }

  /** `others`: the members that it joins. */
  runMeta(id: string = this.name, others: Assignment['members'] = [], address: string = this.address): Running {
    const peers = [...others.filter((one) => one.id !== id), { id, address }].map((one) => `${one.id}=${one.address}`)
    const place = ['--listen', address, '--data', join(this.dir, 'meta'), '--peers', peers.join()]
    return this.#run('meta', id, [...place, '--master-key-file', securityFiles(this.dir).masterKey])
  }

  runStorage(): Running {
    const { storageIds, members } = this.assignment
    const disk = join(this.dir, 'disk')
    mkdirSync(disk, { recursive: true })
    const place = ['--listen', addressOf(host, this.port + storagePortOffset), '--disk', disk, '--machine', this.name]
    return this.#run('storage', storageIds[0] ?? '', [...place, '--meta', members.map((one) => one.address).join()])
  }
}

export class Site {
  first!: TestMachine
  firstMeta!: Running
  /** Has the key of the user `admin`. */
  store!: Store
  admin!: Credentials
  s3!: Credentials
  authority!: { readonly ca: string; readonly caKey: string }
  readonly #directory: string
  readonly #running = new Set<Running<unknown>>()
  #machines = 0

  constructor(directory: string) {
    this.#directory = directory
  }

  /** Starts the meta node of machine `a`, which has not joined yet. */
  async start(): Promise<this> {
    this.first = await this.machine('a')
    const { certificates, masterKey } = securityFiles(this.first.dir)
    const made = await initCertificates(certificates)
    renameSync(made.masterKey, masterKey)
    await issueNodeFiles(certificates, { role: 'meta', node: 'a', hosts: [host] })
    const { cert: ca, key: caKey } = await readAuthority(certificates)
    this.authority = { ca, caKey }
    this.firstMeta = this.first.runMeta()
    const { cert, key } = this.first.files('meta')
    const founder = await openStore({ meta: [this.first.address], ca, certificate: { cert, key } })
    try {
      this.admin = await until('a leader', () => founder.access.users.add('admin', { policies: ['admin'] }))
      this.s3 = await founder.access.users.add('s3', { policies: ['readwrite'] })
    } finally {
      await founder.close()
    }
    this.store = await this.connect([this.first.address])
    return this
  }

  /** What `holdfast server --init` does after `start`. */
  async found(certificateMs?: number): Promise<this> {
    const keys = { adminKeyId: this.admin.accessKeyId, s3KeyId: this.s3.accessKeyId }
    await this.store.admin.authority.import({ ...this.authority, ...keys, certificateMs })
    await this.first.join({ metaId: 'a' })
    return this
  }

  /** Starts the first machine's storage node. No machine can be removed unless another one has storage. */
  async runFirstStorage(): Promise<void> {
    this.first.runStorage()
    await until('the storage node is up', async () => (await this.store.admin.status()).nodes[0]?.health === 'up')
  }

  async connect(meta: readonly string[], credentials: Credentials = this.admin): Promise<Store> {
    const store = await openStore({ meta, ca: this.authority.ca, credentials })
    this.#running.add({ ended: Promise.resolve(), stop: () => store.close() })
    return store
  }

  /** Each has its own directory, which does not exist yet. */
  async machine(name: string, port?: number): Promise<TestMachine> {
    const dir = join(this.#directory, `${name}-${++this.#machines}`)
    return new TestMachine(this, name, dir, port ?? (await firstPort()))
  }

  async joined(name: string, options?: CreateTokenOptions): Promise<TestMachine> {
    const machine = await this.machine(name)
    await machine.join({}, { token: await this.token(options) })
    return machine
  }

  async token(options?: CreateTokenOptions): Promise<string> {
    return (await this.store.admin.tokens.create(options)).token
  }

  auditLog(): string {
    return readFileSync(join(this.first.dir, 'meta', 'audit.log'), 'utf8')
  }

  track<T>(ended: Promise<T>, end: () => void): Running<T> {
    const stop = (): Promise<T> => {
      end()
      return ended
    }
    ended.catch(() => undefined)
    this.#running.add({ ended, stop })
    return { ended, stop }
  }

  async stop(): Promise<void> {
    for (const running of [...this.#running].toReversed()) await running.stop().catch(() => undefined)
    this.#running.clear()
  }
}
