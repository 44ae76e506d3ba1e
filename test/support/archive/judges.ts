/** Archives a cluster under load, wipes it and restores it. boto3, qemu-img and e2fsck judge. The tests run in order. */

import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { metaIdentityIn } from '../../../src/main/server/meta-member.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import { content } from '../content.ts'
import { crash, run, systemPrograms } from '../nbd-programs/gateways.ts'
import { boto3, python } from '../peers/migration.ts'
import type { Peer } from '../peers/peers.ts'
import { type Running, runCli, spawnCli, spawnProgram, until } from '../processes.ts'
import { requires } from '../requires.ts'
import { expectStored, s3Load, type TestMachine, testMachines } from '../server/machines.ts'
import { succeeds } from '../server/restore.ts'
import { ArchiveSite } from './site.ts'

/** test/foreign/archive.py puts it into each name and body. */
const secretWord = 'confidential'
const volume = `${secretWord}-vm`

interface Scenario {
  readonly program: string
  readonly start: (directory: string) => Promise<Peer>
  /** Three servers with two disks each and 4+2. Otherwise one process. */
  readonly isCoded?: boolean
}

class Story {
  readonly machine = testMachines()
  readonly #isCoded: boolean
  readonly #programs: Running[] = []
  #key: Credentials | undefined

  constructor(isCoded: boolean) {
    this.#isCoded = isCoded
  }

  /** The restored cluster has the names and addresses of the original. */
  get machines(): TestMachine[] {
    return (this.#isCoded ? ['a', 'b', 'c'] : ['a']).map((name) => this.machine(name))
  }

  flagsOf({ disk }: TestMachine): string[] {
    return this.#isCoded ? ['--disk', `${disk}-1`, `${disk}-2`] : ['--single']
  }

  /** With the key and the copy of the CA that a client got from the original. */
  async boto3(step: string, on: TestMachine): Promise<string> {
    const env = { AWS_ACCESS_KEY_ID: this.#key!.accessKeyId, AWS_SECRET_ACCESS_KEY: this.#key!.secretAccessKey }
    const args = ['test/foreign/archive.py', step, on.file.s3!.endpoint, this.machine.path('ca.pem')]
    return (await succeeds(spawnProgram(python, args, { env }).ended)).stdout
  }

  async describe(on: TestMachine): Promise<unknown> {
    const users = await on.withStore(({ access }) => access.users.list())
    return { users, s3: JSON.parse(await this.boto3('describe', on)) as unknown }
  }

  async nbdUri(on: TestMachine): Promise<string> {
    const gateway = spawnCli(['nbd', '--listen', '127.0.0.1:0', '--dir', on.dir])
    this.#programs.push(gateway)
    return `${await until('the NBD gateway listens', () => /nbd:\/\/[\d.]+:\d+/.exec(gateway.output())?.[0])}/${volume}`
  }

  async fill(on: TestMachine): Promise<void> {
    copyFileSync(on.file.security!.ca, this.machine.path('ca.pem'))
    await on.withStore(async ({ access, buckets }) => {
      this.#key = await access.users.add(`${secretWord}-user`, { policies: ['admin'] })
      for (const name of ['load', 'cache']) await buckets.create(name)
    })
    await this.boto3('fill', on)
    await this.#attachVolume(on)
    if (!this.#isCoded) return
    await on.ok(`erasure set ${secretWord}-plain 4+2 --after 0s`)
    await this.untilChunk(on, (chunk) => chunk.stripeDetails !== undefined && chunk.replicas.length === 1)
  }

  async #attachVolume(on: TestMachine): Promise<void> {
    const [tree, image] = [this.machine.path('tree'), this.machine.path('ext4.raw')]
    mkdirSync(tree)
    for (let at = 0; at < 20; at++) writeFileSync(join(tree, `${secretWord}-${at}`), content(at, at * 20_000))
    await run('mkfs.ext4', '-q', '-d', tree, image, '32M')
    await on.ok(`volume create ${volume} --size 32MiB`)
    const uri = await this.nbdUri(on)
    await run('qemu-img', 'convert', '-n', '-t', 'writeback', '-f', 'raw', '-O', 'raw', image, uri)
    const client = spawnProgram('stdbuf', ['-oL', 'qemu-io', '-f', 'raw', '-c', 'read 0 1', '-c', 'sleep 999999', uri])
    this.#programs.push(client)
    await until('the volume is attached', () => client.output().includes('read 1/1'))
  }

  /** Waits for the first chunk of the large object. */
  untilChunk(
    on: TestMachine,
    isWanted: (chunk: { readonly replicas: readonly unknown[]; readonly stripeDetails?: unknown }) => boolean,
  ): Promise<unknown> {
    return on.withStore((store) =>
      until('the chunk has its replicas or its stripe', async () => {
        const { chunks } = await store.stat(`${secretWord}-plain`, `${secretWord}/20000000`)
        return isWanted(await store.chunks.stat(chunks[0]!.id))
      }),
    )
  }

  async stopPrograms(): Promise<void> {
    await Promise.all(this.#programs.splice(0).map(crash))
  }
}

function defineGrowth(story: Story): void {
  const { machine } = story

  it('refuses a surviving machine, which keeps its metadata and its disks', async () => {
    const survivor = machine('c')
    const holdings = async (): Promise<unknown> => {
      const { stdout } = await succeeds(runCli(['storage', 'inspect', `${survivor.disk}-1`, '--json']))
      const { inIndex } = (JSON.parse(stdout) as { chunks: { inIndex: number } }).chunks
      expect(inIndex).to.be.above(0)
      return [inIndex, await metaIdentityIn(survivor.dir)]
    }
    const before = await holdings()
    survivor.launch()
    await until('it has tried for a while', () => survivor.running.output().includes('is not ready yet'))
    await s3Load(machine('a'), 'load').stop()
    const { meta, nodes } = await machine('a').withStore(({ admin }) => admin.status())
    expect([meta.length, nodes.length]).to.eql([1, 1])
    await survivor.stop()
    expect(await holdings()).to.eql(before)
    survivor.erase()
  })

  it('archive rule 4: raises the replicas when machines join, and codes the data again', async () => {
    const first = machine('a')
    writeFileSync(machine.path('token'), await first.ok('token create'))
    for (const one of story.machines.slice(1))
      await one.start([...story.flagsOf(one), ...first.joinFlags(machine.path('token'))])
    await story.untilChunk(first, ({ replicas }) => replicas.length >= 3)
    await first.ok('deletes resume --yes')
    await story.untilChunk(first, ({ stripeDetails }) => stripeDetails !== undefined)
    await first.ok('fsck --deep')
  })
}

function defineTests({ start, isCoded = false }: Scenario): void {
  let site: ArchiveSite
  after(() => Promise.all([story.stopPrograms(), site.peer.stop()]))
  const story = new Story(isCoded)
  const { machine } = story
  let original: unknown
  let acknowledged: string[]
  let files: Map<string, Buffer>

  before(async () => {
    mkdirSync(machine.path('store'))
    site = new ArchiveSite(await start(machine.path('store')), machine.path('master.key'))
    const first = machine('a')
    for (const one of story.machines)
      await one.start([...story.flagsOf(one), ...(one === first ? ['--init'] : first.joinFlags())])
    if (isCoded) await first.untilHealthy(3)
    await story.fill(first)
    original = await story.describe(first)
  })

  it('archive rule 2: archives under load, and puts no name or plain byte into the store', async () => {
    const first = machine('a')
    const load = s3Load(first, 'load')
    await site.add(first, '--exclude cache')
    await first.ok('archive run --wait')
    acknowledged = await load.stop()
    const laterLoad = s3Load(first, 'load')
    await first.ok('archive run --wait')
    await laterLoad.stop()
    for (const one of story.machines.slice(0, 2)) await one.kill()
    await story.machines[2]?.stop()
    await story.stopPrograms()
    for (const one of story.machines.slice(0, 2)) one.erase()
    files = await site.files()
    expect([...files.values()].reduce((sum, { length }) => sum + length, 0)).to.be.above(25_000_000)
    for (const [name, bytes] of files) {
      for (const word of [secretWord, acknowledged[0]!])
        expect(name.includes(word) || bytes.includes(word), `${word} in ${name}`).to.equal(false)
    }
  })

  it('archive rule 8: restores versions, locks, users, settings, encrypted objects and uploads', async () => {
    const first = machine('a')
    const { stdout } = await succeeds(site.restore(first, ...story.flagsOf(first)).ended)
    expect(stdout).to.match(/left out.*cache/)
    await first.startAsUnit()
    expect(await story.describe(first)).to.eql(original)
    await story.boto3('use', first)
    const keys: string[] = []
    await first.withStore(async (store) => {
      for await (const { key } of store.list('load')) keys.push(key)
    })
    expect(keys).to.include.members(acknowledged)
    await expectStored(first, 'load', keys)
    await first.ok('fsck --deep')
    expect((await first.cli('status')).stdout).to.include('DELETES_HELD')
  })

  it('attaches the volume that was attached, with an intact filesystem', async () => {
    const uri = await story.nbdUri(machine('a'))
    await run('qemu-img', 'compare', '-f', 'raw', '-F', 'raw', machine.path('ext4.raw'), uri)
    await run('qemu-img', 'convert', '-f', 'raw', '-O', 'raw', uri, machine.path('restored.raw'))
    await run('e2fsck', '-fn', machine.path('restored.raw'))
    await run('qemu-io', '-f', 'raw', '-c', 'write -P 7 0 64k', '-c', 'flush', '-c', 'read -P 7 0 64k', uri)
  })

  if (isCoded) defineGrowth(story)

  it("archive rule 8: has changed none of the original's files", async () => {
    const now = await site.files()
    expect([...now.keys()]).to.eql([...files.keys()])
    for (const [name, bytes] of files) expect(bytes.equals(now.get(name)!), name).to.equal(true)
  })
}

export function describeArchiveIn(store: string, scenario: Scenario): void {
  const judges = systemPrograms('qemu-img', 'qemu-io', 'e2fsck', 'mkfs.ext4')
  requires(scenario.program, boto3, judges).describe(`long: an archive in ${store}`, () => defineTests(scenario))
}
