/** Runs the commands of docs/operating/processes.md on an open cluster of real processes, under load. */

import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { connect, type Store } from '../../../src/main/index.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import type { SecurityStatus } from '../../../src/sdk/api/access-types.ts'
import { TestCluster, type TestNode } from '../../support/cluster.ts'
import { type Ended, freePort, type Running, spawnCli, until } from '../../support/processes.ts'
import { s3Client } from '../../support/s3/requests.ts'

const page = readFileSync('docs/operating/processes.md', 'utf8').replace(/\\\n\s*/g, '')

/** The lines of the shell blocks under a heading. */
function linesOf(heading: string): string[] {
  const section = page.split(/\n###? /).find((text) => text.startsWith(`${heading}\n`)) ?? ''
  const lines = [...section.matchAll(/```sh\n([^`]*)\n```/g)].flatMap(([, block = '']) => block.split('\n'))
  expect(lines, heading).not.to.deep.equal([])
  return lines
}

/** An application that puts objects and reads them back, and records every failure. */
class Load {
  readonly failures: string[] = []
  rounds = 0
  readonly #store: Store
  readonly #workers: Promise<void>[]
  #stopped = false

  constructor(store: Store, name: string) {
    this.#store = store
    this.#workers = [1000, 300_000].map((size) => this.#work(`${name}/${size}`, size))
  }

  async #work(key: string, size: number): Promise<void> {
    while (!this.#stopped) {
      try {
        const bytes = randomBytes(size)
        await this.#store.put('photos', key, bytes)
        const read = await (await this.#store.get('photos', key)).bytes()
        if (!bytes.equals(read)) this.failures.push(`${key} has other bytes`)
        this.rounds++
      } catch (error) {
        this.failures.push(String(error))
      }
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
  }

  async untilProgress(): Promise<void> {
    const wanted = this.rounds + 6
    await until('the load makes progress', () => this.rounds >= wanted || this.failures.length > 0)
    expect(this.failures).to.deep.equal([])
  }

  async stop(): Promise<void> {
    if (this.#stopped) return
    this.#stopped = true
    await Promise.all(this.#workers)
    await this.#store.close()
  }
}

describe('securing a running cluster', function () {
  this.timeout(600_000)
  let cluster: TestCluster
  const loads: Load[] = []
  const oldArgs = new Map<string, readonly string[]>()
  /** The operator's shell. */
  const shell = { env: {} as Record<string, string>, lastKey: undefined as Credentials | undefined }

  /** The open cluster serves S3, so it has a master key. */
  const masterKey = randomBytes(32).toString('hex')
  let s3: { readonly listen: string; readonly key: Credentials; gateway?: Running }

  before(async () => {
    cluster = await TestCluster.start({ meta: 3, storage: 4, metaEnv: () => ({ HOLDFAST_MASTER_KEY: masterKey }) })
    await cluster.ok(['mb', 'photos'])
    const key = await cluster.json<Credentials>(['user', 'add', 'web', '--policy', 'readwrite'])
    s3 = { listen: `127.0.0.1:${await freePort()}`, key }
    await restartGateway([])
  })

  after(async () => {
    await Promise.all(loads.map((load) => load.stop()))
    await stopGateway()
    await cluster.stop()
  })

  async function stopGateway(): Promise<void> {
    s3.gateway?.child.kill('SIGTERM')
    await s3.gateway?.ended
  }

  async function restartGateway(flags: readonly string[]): Promise<void> {
    await stopGateway()
    s3.gateway = spawnCli(['s3', '--meta', cluster.meta.join(','), '--listen', s3.listen, ...flags])
    await until('the gateway is ready', async () => (await fetch(`http://${s3.listen}/readyz`)).ok)
    await expectS3()
  }

  async function expectS3(): Promise<void> {
    const client = s3Client(`http://${s3.listen}`, s3.key)
    const object = { Bucket: 'photos', Key: 'over-s3' }
    const body = randomBytes(100_000).toString('hex')
    try {
      await client.send(new PutObjectCommand({ ...object, Body: body }))
      expect(await (await client.send(new GetObjectCommand(object))).Body?.transformToString()).to.equal(body)
    } finally {
      client.destroy()
    }
  }

  /** Only a leader with a certificate may refuse the gateway. On a busy machine, an election can bring one early. */
  async function expectS3UnlessLedBy(certified: ReadonlySet<string>): Promise<void> {
    await expectS3().catch(async (error: unknown) => {
      if (!certified.has(await cluster.leader())) throw error
    })
  }

  const certificates = (): string => join(cluster.directory, 'holdfast-certs')

  /** Puts this cluster's directory and host, and the node's id, in place of the examples. */
  function localized(line: string, id = ''): string {
    const named = id === '' ? line : line.replaceAll(/\b[ms]1\b/g, id)
    return named.replaceAll('/etc/holdfast', certificates()).replaceAll(/10\.0\.0\.\d+/g, '127.0.0.1')
  }

  function run(line: string): Promise<Ended> {
    const env = { ...shell.env, HOLDFAST_META: cluster.meta.join(',') }
    return spawnCli([...line.split(' ').slice(1), '--json'], { cwd: cluster.directory, env }).ended
  }

  async function type(line: string): Promise<string> {
    if (line.startsWith('export ')) {
      const { accessKeyId = '', secretAccessKey = '' } = shell.lastKey ?? {}
      const filled = line.replace('...', accessKeyId).replace('...', secretAccessKey)
      for (const [, name = '', value = ''] of filled.matchAll(/(\w+)=(\S+)/g)) shell.env[name] = value
      return ''
    }
    const { code, stdout, stderr } = await run(line)
    expect(code, `${line}: ${stdout}${stderr}`).to.equal(0)
    if (line.includes(' user add ')) shell.lastKey = JSON.parse(stdout) as Credentials
    return stdout
  }

  async function restart(node: TestNode, args: readonly string[]): Promise<void> {
    await cluster.kill(node.id, 'SIGTERM')
    Object.assign(node, { args })
    cluster.startNode(node.id)
  }

  async function untilHealthy(): Promise<void> {
    await cluster.untilUp()
    await until('a healthy cluster', async () => (await cluster.status()).verdict === 'healthy')
  }

  async function untilAllIn(mode: string): Promise<void> {
    await until(`every node in mode ${mode}`, async () => {
      const { nodes } = await cluster.json<SecurityStatus>(['security', 'status'])
      return nodes.length === cluster.nodes.length && nodes.every((node) => node.mode === mode)
    })
  }

  it('moves from off to required with no failed request', async () => {
    const open = new Load(await connect({ meta: cluster.meta }), 'open')
    loads.push(open)
    for (const line of linesOf('Upgrade')) await type(line)
    for (const line of linesOf('Create the certificates')) {
      const nodes = cluster.nodes.filter(({ kind }) => line.includes(` issue ${kind} `))
      if (nodes.length === 0) await type(line)
      for (const { id } of nodes) await type(localized(line, id))
    }
    writeFileSync(join(certificates(), 'master.key'), masterKey)
    for (const line of linesOf('Restart the nodes')) {
      const certified = new Set<string>()
      const leader = await cluster.leader()
      const leaderLast = cluster.nodes.toSorted((a, b) => Number(a.id === leader) - Number(b.id === leader))
      if (line.startsWith('holdfast s3 ')) await restartGateway(localized(line).split(' ').slice(4))
      for (const node of leaderLast.filter(({ kind }) => line.startsWith(`holdfast ${kind} --config `))) {
        await expectS3UnlessLedBy(certified)
        oldArgs.set(node.id, node.args)
        await restart(node, [...node.args, ...localized(line, node.id).split(' ').slice(4)])
        certified.add(node.id)
        await untilHealthy()
        await open.untilProgress()
      }
    }
    await untilAllIn('permissive')
    const [showStatus = '', setRequired = ''] = linesOf('Require credentials')
    const withoutAdmin = await run(`${setRequired} --force`)
    expect(withoutAdmin.stdout + withoutAdmin.stderr).to.include('no user could administer the cluster')
    const { notices } = await cluster.status()
    expect(notices.find(({ code }) => code === 'SECURITY_PERMISSIVE')?.summary).to.include('127.0.0.1')

    for (const line of linesOf('Add users')) await type(localized(line))
    const { HOLDFAST_CA: ca = '', HOLDFAST_ACCESS_KEY: accessKeyId = '', HOLDFAST_SECRET_KEY: secret = '' } = shell.env
    cluster.security = { ca, credentials: { accessKeyId, secretAccessKey: secret } }
    const secured = new Load(
      await connect({ meta: cluster.meta, ca, credentials: shell.lastKey as Credentials }),
      'app',
    )
    loads.push(secured)
    await secured.untilProgress()
    expect((JSON.parse(await type(showStatus)) as SecurityStatus).anonymous[0]?.host).to.equal('127.0.0.1')
    const early = await run(setRequired)
    expect(early.stdout + early.stderr).to.include('calls without credentials came from 127.0.0.1')
    await open.untilProgress()
    await open.stop()

    await until('a minute without anonymous calls', async () => {
      return !(await cluster.status()).notices.some(({ summary }) => summary.includes('they came from'))
    })
    await type(setRequired)
    await untilAllIn('required')
    await expectS3()
    await secured.untilProgress()
    expect([...open.failures, ...secured.failures]).to.deep.equal([])
    const anonymous = await spawnCli(['ls', '--meta', cluster.meta.join(',')]).ended
    expect(anonymous.code).to.equal(7)
    expect((await cluster.json<{ verdict: string }>(['doctor'])).verdict).to.equal('healthy')
  })

  it('refuses to start a meta node and a storage node with their old options', async () => {
    for (const node of [cluster.node('m2'), cluster.node('s2')]) {
      const { args } = node
      await restart(node, oldArgs.get(node.id) ?? [])
      const { code, stderr } = await cluster.ended(node.id)
      expect(code).to.equal(2)
      expect(stderr).to.include('the cluster requires TLS')
      Object.assign(node, { args })
      cluster.startNode(node.id)
      await untilHealthy()
    }
    await untilAllIn('required')
    await loads.at(-1)?.untilProgress()
  })

  it('goes back to permissive, where a node starts with its old options again', async () => {
    for (const line of linesOf('Going back')) await type(line)
    await untilAllIn('permissive')
    await loads.at(-1)?.untilProgress()
    await loads.at(-1)?.stop()
    await stopGateway()
    cluster.security = {}
    for (const id of ['m2', 's2']) {
      await restart(cluster.node(id), oldArgs.get(id) ?? [])
      await untilHealthy()
    }
    const refused = await cluster.run(['security', 'set', 'required'])
    // The restarted meta node may have become the leader.
    expect(refused.stderr).to.match(/no certificate on meta m2, storage s2|security is off on the leader/)
  })
})
