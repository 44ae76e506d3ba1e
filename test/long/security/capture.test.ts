/** What someone who watches the network sees. Every node is reached only through a proxy that records both directions. */

import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { type AddressInfo, connect as dial, createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { SecuritySettings } from '../../../src/config/client-security.ts'
import { authorityFiles, initCertificates, issueNodeFiles } from '../../../src/main/certs/directory.ts'
import { connect } from '../../../src/main/index.ts'
import { isAttached } from '../../../src/sdk/admin/attached.ts'
import { runInside } from '../../support/commands.ts'
import { freePort, type Running, spawnCli, until } from '../../support/processes.ts'

const tlsHandshake = 0x16
const objectBytes = 1024 * 1024

/** One direction of one connection. */
interface Flow {
  /** The node that was dialled. */
  readonly node: string
  readonly pieces: { readonly phase: string; readonly bytes: Buffer }[]
}

interface Place {
  readonly id: string
  readonly port: number
  /** The address of its proxy. */
  readonly address: string
}

class WatchedCluster {
  phase = 'start'
  readonly flows: Flow[] = []
  readonly meta: string[] = []
  readonly processes = new Map<string, Running>()
  readonly #proxies: Server[] = []
  readonly #sockets = new Set<Socket>()
  readonly #directory: string
  readonly #isSecure: boolean

  constructor(directory: string, isSecure: boolean) {
    this.#directory = directory
    this.#isSecure = isSecure
  }

  /** Resolves to the settings of a client that may do everything. */
  async start(): Promise<SecuritySettings> {
    await initCertificates(this.#directory)
    const metas = [await this.#place('m1'), await this.#place('m2')]
    this.meta.push(...metas.map(({ address }) => address))
    const peers = metas.map(({ id, address }) => `${id}=${address}`).join(',')
    for (const place of metas)
      await this.#spawn('meta', place, ['--data', join(this.#directory, place.id), '--peers', peers])
    for (const id of ['s1', 's2']) await this.addStorage(id)
    if (!this.#isSecure) return {}
    const { ca, ...certificate } = await issueNodeFiles(this.#directory, { role: 'meta', node: 'operator', hosts: [] })
    return { ca, certificate }
  }

  async addStorage(id: string): Promise<void> {
    await this.#spawn('storage', await this.#place(id), [
      '--disk',
      join(this.#directory, id),
      '--meta',
      this.meta.join(','),
    ])
  }

  async #place(id: string): Promise<Place> {
    const port = await freePort()
    return { id, port, address: await this.#proxy(id, port) }
  }

  async #spawn(role: 'meta' | 'storage', { id, port, address }: Place, own: readonly string[]): Promise<void> {
    const place = ['--id', id, '--listen', `127.0.0.1:${port}`, '--advertise', address]
    this.processes.set(id, spawnCli([role, ...place, ...own, ...(await this.#securityFlags(role, id))]))
  }

  async #securityFlags(role: 'meta' | 'storage', node: string): Promise<string[]> {
    if (!this.#isSecure) return []
    const { ca, cert, key } = await issueNodeFiles(this.#directory, { role, node, hosts: ['127.0.0.1'] })
    const master = role === 'meta' ? ['--master-key-file', authorityFiles(this.#directory).masterKey] : []
    return ['--tls-ca', ca, '--tls-cert', cert, '--tls-key', key, ...master]
  }

  async #proxy(node: string, port: number): Promise<string> {
    const server = createServer({ noDelay: true }, (caller) => {
      const callee = dial({ host: '127.0.0.1', port, noDelay: true })
      this.#forward(node, caller, callee)
      this.#forward(node, callee, caller)
    })
    this.#proxies.push(server)
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    return `127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  #forward(node: string, from: Socket, to: Socket): void {
    const flow: Flow = { node, pieces: [] }
    this.flows.push(flow)
    this.#sockets.add(from)
    from.on('data', (bytes: Buffer) => flow.pieces.push({ phase: this.phase, bytes }))
    from.on('error', () => to.destroy())
    from.pipe(to)
  }

  /** The bytes of each flow to or from the nodes whose id starts with `nodes`, in one phase or in all. */
  captured(nodes = '', phase?: string): Buffer[] {
    return this.flows
      .filter(({ node }) => node.startsWith(nodes))
      .map(({ pieces }) => pieces.filter((piece) => phase === undefined || piece.phase === phase))
      .map((pieces) => Buffer.concat(pieces.map(({ bytes }) => bytes)))
      .filter(({ length }) => length > 0)
  }

  async kill(id: string): Promise<void> {
    this.processes.get(id)?.child.kill('SIGKILL')
    await this.processes.get(id)?.ended
  }

  async stop(): Promise<void> {
    await Promise.all([...this.processes.keys()].map((id) => this.kill(id)))
    for (const socket of this.#sockets) socket.destroy()
    await Promise.all(this.#proxies.map((server) => new Promise((resolve) => server.close(resolve))))
  }
}

describe('a capture of all traffic', function () {
  this.timeout(180_000)
  const unique = (prefix: string): string => `${prefix}-${randomBytes(8).toString('hex')}`
  const texts = { content: unique('content'), bucket: unique('bucket'), key: unique('key'), user: unique('user') }
  let directory: string
  let cluster: WatchedCluster

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-test-'))
  })
  afterEach(async () => {
    await cluster.stop()
    await rm(directory, { recursive: true, force: true })
  })

  /** Adds a user, who puts, gets, lists and backs up. Then a node is lost and repaired. Returns what the capture shows. */
  async function exposed(isSecure: boolean): Promise<string[]> {
    cluster = new WatchedCluster(directory, isSecure)
    const operator = await cluster.start()
    const { meta } = cluster
    const added = await until('the first user', async () => {
      const store = await connect({ meta, ...operator })
      try {
        const { nodes } = await store.admin.status()
        return (
          nodes.filter(isAttached).length === 2 && (await store.access.users.add(texts.user, { policies: ['admin'] }))
        )
      } finally {
        await store.close()
      }
    })
    const { accessKeyId, secretAccessKey } = added
    const user = operator.ca === undefined ? {} : { ca: operator.ca, credentials: { accessKeyId, secretAccessKey } }
    const store = await connect({ meta, ...user })
    try {
      const content = Buffer.alloc(objectBytes, texts.content)
      await store.buckets.create(texts.bucket)
      await store.put(texts.bucket, texts.key, content, { replicas: 2, write: 'all' })
      expect(content.equals(await (await store.get(texts.bucket, texts.key)).bytes())).to.equal(true)
      for (const args of [
        ['ls', texts.bucket],
        ['backup', join(directory, 'backup')],
      ]) {
        expect(await runInside(args, meta, '', user)).to.include({ code: 0 })
      }
      const { repaired } = (await store.admin.status()).repair
      cluster.phase = 'repair'
      // The third node joins only now. A slow put could have left it a replica, and the repair would then send nothing.
      await cluster.addStorage('s3')
      await until('the third node', async () => (await store.admin.status()).nodes.filter(isAttached).length === 3)
      await cluster.kill('s1')
      await until('the repair', async () => (await store.admin.status()).repair.repaired > repaired)
    } finally {
      await store.close()
    }
    const repair = cluster.captured('s', 'repair')
    expect(Math.max(...repair.map(({ length }) => length)), 'the copy passed a proxy').to.be.above(objectBytes)
    const shows = (flows: readonly Buffer[], text: string): boolean => flows.some((bytes) => bytes.includes(text))
    const all = cluster.captured()
    const found = Object.entries({ ...texts, secret: secretAccessKey }).filter(([, text]) => shows(all, text))
    return [
      ...found.map(([name]) => name),
      ...(shows(repair, texts.content) ? ['repaired content'] : []),
      ...(all.some((bytes) => bytes[0] !== tlsHandshake) ? ['plain text'] : []),
    ]
  }

  it('shows bytes, names and secrets in mode off', async () => {
    expect(await exposed(false)).to.deep.equal([
      'content',
      'bucket',
      'key',
      'user',
      'secret',
      'repaired content',
      'plain text',
    ])
  })

  it('shows only TLS in mode required (security rule 6)', async () => {
    expect(await exposed(true)).to.deep.equal([])
  })
})
