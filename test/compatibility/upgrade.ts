/** A cluster that a release started, and the steps that take it to this build. */

import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type * as options from '../../src/config/options.ts'
import type { connect, Store } from '../../src/main/index.ts'
import { newestVersion } from '../../src/model/version.ts'
import { type ClusterOptions, TestCluster } from '../support/cluster.ts'
import { content, sha256, sha256File } from '../support/content.ts'
import { cliPath, type Running, type SpawnOptions, spawnCli, until } from '../support/processes.ts'
import type { Release } from '../support/released.ts'
import { jsonFields, releasedCommands, type RunCommand } from './json-fields.ts'

export async function withStore<T>(opening: ReturnType<typeof connect>, use: (store: Store) => Promise<T>): Promise<T> {
  const store = await opening
  try {
    return await use(store)
  } finally {
    await store.close()
  }
}

export class Upgrade {
  release!: Release
  cluster!: TestCluster
  /** The release's command line, in this process. */
  released!: RunCommand
  directory = ''
  readonly #children: Running[] = []

  /** Call `stop` also if this fails. */
  async start(release: Release, shape: ClusterOptions): Promise<void> {
    this.release = release
    this.directory = await mkdtemp(join(tmpdir(), 'holdfast-compatibility-'))
    // A number without a unit is milliseconds.
    const metaFlags = ['--config', await this.writeConfig('meta', { 'gc-grace': 900_000 })]
    const storageFlags = ['--config', await this.writeConfig('storage', {})]
    this.cluster = await TestCluster.start({ ...shape, build: release.cli, metaFlags, storageFlags })
    this.released = await releasedCommands(release, this.cluster)
    await this.released(['mb', 'scratch-cli'])
  }

  get backup(): string {
    return join(this.directory, 'meta.hfb')
  }

  /** A config file that spells out every default of the release, plus `own`. */
  async writeConfig(kind: 'meta' | 'storage', own: Record<string, unknown>): Promise<string> {
    const known = (await this.release.load<typeof options>('config/options'))[`${kind}Options`]
    const file = join(await mkdtemp(join(this.directory, 'config-')), `${kind}.json`)
    const defaults = Object.fromEntries(known.map(({ name, fallback }) => [name, fallback]))
    await writeFile(file, JSON.stringify({ ...defaults, ...own }, null, '\t'))
    return file
  }

  /** Starts a program with the cluster in its environment. */
  spawn(cli: string, args: readonly string[], more: SpawnOptions = {}): Running {
    const env = { HOLDFAST_META: this.cluster.meta.join(','), ...this.cluster.clientEnvironment }
    const running = spawnCli(args, { cli, env, ...more })
    this.#children.push(running)
    return running
  }

  /** Runs a program that must succeed. */
  async run(cli: string, args: readonly string[], more?: SpawnOptions): Promise<void> {
    const ended = await this.spawn(cli, args, more).ended
    expect(ended.code, `${cli} ${args.join(' ')}: ${ended.stderr}`).to.equal(0)
  }

  async switchTo(build: string, ids: readonly string[]): Promise<void> {
    const { cluster } = this
    // m1 and s1 are killed, so that one build also recovers from a crash of the other.
    await Promise.all(ids.map(async (id) => await cluster.kill(id, id.endsWith('1') ? 'SIGKILL' : 'SIGTERM')))
    for (const id of ids) {
      cluster.node(id).build = build
      cluster.startNode(id)
    }
    for (const id of ids) await cluster.untilReady(id)
    await cluster.untilUp()
  }

  async raiseVersion(): Promise<void> {
    const { cluster } = this
    await cluster.ok(['upgrade', '--yes'])
    await until('the newest version is in force', async () => (await cluster.status()).clusterVersion === newestVersion)
  }

  /** Destroys all meta nodes, and restores the backup as m1 with this build. */
  async restore(): Promise<void> {
    const { cluster } = this
    for (const node of cluster.nodes.filter(({ kind }) => kind === 'meta')) {
      await cluster.kill(node.id)
      await rm(node.directory, { recursive: true })
    }
    const { directory, listen } = cluster.node('m1')
    await this.run(cliPath, ['restore', this.backup, '--data', directory, '--id', 'm1', '--listen', listen])
    cluster.startNode('m1')
    await cluster.untilReady('m1')
    await cluster.untilUp()
  }

  /** The release's command line writes and reads, as a process. */
  async expectReleasedCli(): Promise<void> {
    const [bytes, file] = [content(5, 200_000), join(this.directory, 'file')]
    await rm(file, { force: true })
    await this.run(this.release.cli, ['put', '-', 'scratch-cli/file', '--write', 'all'], { input: bytes })
    await this.run(this.release.cli, ['get', 'scratch-cli/file', file])
    expect(await sha256File(file)).to.equal(sha256(bytes))
  }

  /** Both command lines run `commands`, and this one prints every --json field that the release prints. */
  async expectJsonFields(commands: string): Promise<void> {
    const fieldsOf = async (run: RunCommand): Promise<Set<string>> =>
      await jsonFields(run, commands, await mkdtemp(join(this.directory, 'fields-')))
    // A client connects to every address that it is given, and the TLS handshakes cost more than most commands.
    const meta = [this.cluster.node(await this.cluster.leader()).address]
    const released = await releasedCommands(this.release, { meta, security: this.cluster.security })
    let missing: string[] | undefined
    // Some fields appear only for a moment, such as those of a warning. A field that is gone is missing in every round.
    for (let round = 0; round < 3 && missing?.length !== 0; round++) {
      const before = await fieldsOf(released)
      const now = await fieldsOf(async (args) => await this.cluster.ok([...args, '--meta', ...meta]))
      expect(before.size).to.be.at.least(500)
      missing = (missing ?? [...before]).filter((field) => before.has(field) && !now.has(field))
    }
    expect(missing).to.deep.equal([])
  }

  async stop(): Promise<void> {
    for (const { child } of this.#children) child.kill('SIGKILL')
    await Promise.all(this.#children.map(({ ended }) => ended))
    await this.cluster?.stop()
    await rm(this.directory, { recursive: true, force: true })
  }
}
