/**
 * What users have from the release 0.2.0 (commit 98edacab) works with this build, before and after `holdfast upgrade`: data,
 * a metadata backup, config files, an SDK program and the command line.
 *
 * The tests are the steps of one upgrade of one cluster, in order. test/compatibility/surface.slow.test.ts compares the names.
 */

import { copyFile, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import type * as options from '../../src/config/options.ts'
import { connect } from '../../src/main/index.ts'
import { newestVersion } from '../../src/model/version.ts'
import { jsonFields, releasedCommands } from '../compatibility/json-fields.ts'
import {
  catalogueOf,
  expectReleasedData,
  type ReleasedData,
  writeReleasedData,
} from '../compatibility/released-data.ts'
import { TestCluster } from '../support/cluster.ts'
import { content, sha256, sha256File } from '../support/content.ts'
import { cliPath, freePort, type SpawnOptions, spawnCli, until } from '../support/processes.ts'
import { importFrom, type Release, release020 } from '../support/released.ts'

describe('real processes: compatibility with the release 0.2.0', () => {
  let release: Release
  let cluster: TestCluster
  let data: ReleasedData
  let directory = ''
  let backup = ''

  /** Runs a program to its end with the cluster in HOLDFAST_META; it must succeed. */
  async function run(cli: string, args: readonly string[], more: SpawnOptions = {}): Promise<string> {
    const ended = await spawnCli(args, { cli, env: { HOLDFAST_META: cluster.meta.join(',') }, ...more }).ended
    expect(ended.code, `${cli} ${args.join(' ')}: ${ended.stderr}`).to.equal(0)
    return ended.stdout
  }

  /** A config file that spells out every default of the release, plus `own`. */
  async function writeConfig(kind: 'meta' | 'storage', own: Record<string, unknown>): Promise<string> {
    const known = (await importFrom<typeof options>(release.root, 'config/options'))[`${kind}Options`]
    const file = join(directory, `${kind}.json`)
    const defaults = Object.fromEntries(known.map(({ name, fallback }) => [name, fallback]))
    await writeFile(file, JSON.stringify({ ...defaults, ...own }, null, '\t'))
    return file
  }

  async function switchToThisBuild(ids: readonly string[]): Promise<void> {
    // m1 and s1 are killed, so that this build also recovers from a crash of the release.
    await Promise.all(ids.map(async (id) => await cluster.kill(id, id.endsWith('1') ? 'SIGKILL' : 'SIGTERM')))
    for (const id of ids) {
      cluster.node(id).build = cliPath
      cluster.startNode(id)
    }
    for (const id of ids) await cluster.untilReady(id)
    await cluster.untilUp()
  }

  async function expectData(sdks = [release.connect, connect], meta = cluster.meta): Promise<void> {
    for (const open of sdks) {
      const store = await open({ meta })
      try {
        await expectReleasedData(store, data)
      } finally {
        await store.close()
      }
    }
  }

  /** The user's program runs with the release's SDK and with this one, and the release's command line writes and reads. */
  async function expectClients(): Promise<void> {
    const programs = ['released', 'current'].map((sdk) => run(join(directory, sdk, 'program.mjs'), [`scratch-${sdk}`]))
    await Promise.all(programs)
    const bytes = content(5, 200_000)
    await run(release.cli, ['put', '-', 'scratch-cli/file', '--write', 'all'], { input: bytes })
    await run(release.cli, ['get', 'scratch-cli/file', join(directory, 'file')])
    expect(await sha256File(join(directory, 'file'))).to.equal(sha256(bytes))
  }

  before(async () => {
    release = await release020()
    directory = await mkdtemp(join(tmpdir(), 'holdfast-compatibility-'))
    for (const [sdk, root] of Object.entries({ released: release.root, current: resolve('.') })) {
      await mkdir(join(directory, sdk, 'node_modules'), { recursive: true })
      await symlink(root, join(directory, sdk, 'node_modules/holdfast'))
      await copyFile('test/fixtures/sdk-program-0.2.0.mjs', join(directory, sdk, 'program.mjs'))
    }
    // A number without a unit is milliseconds.
    const metaFlags = ['--config', await writeConfig('meta', { 'gc-grace': 900_000 })]
    cluster = await TestCluster.start({ storage: 2, zones: 2, build: release.cli, metaFlags })

    // The third storage node has nothing but a config file.
    const listen = `127.0.0.1:${await freePort()}`
    const disk = join(cluster.directory, 's3')
    const file = await writeConfig('storage', { id: 's3', listen, disk: [disk], zone: 'z3', meta: cluster.meta })
    const place = { id: 's3', address: listen, listen, directory: disk }
    cluster.nodes.push({ ...cluster.node('s1'), ...place, args: ['storage', '--config', file], running: undefined })
    cluster.startNode('s3')
    await cluster.untilUp()

    data = await writeReleasedData(release, cluster.meta)
    backup = join(directory, 'meta.hfb')
    const released = await releasedCommands(release, cluster.meta)
    await released(['mb', 'scratch-cli'])
    await released(['backup', backup])
  })

  after(async () => {
    await cluster?.stop()
    await rm(directory, { recursive: true, force: true })
  })

  it('serves the data and the clients while nodes of both builds run', async () => {
    await switchToThisBuild(['m1', 's1'])
    await cluster.ok(['meta', 'transfer', 'm1'])
    await expectData([release.connect])
    await expectClients()
    await cluster.untilAgreed()
  })

  it('serves them with this build alone, before the upgrade', async () => {
    await switchToThisBuild(['m2', 'm3', 's2', 's3'])
    const { clusterVersion, nodes } = await cluster.status()
    expect(clusterVersion).to.equal(2)
    expect(nodes.find(({ id }) => id === 's3')?.zone).to.equal('z3')
    await expectData()
    await expectClients()
  })

  it('restores the backup as a copy, before the upgrade', async () => {
    const address = `127.0.0.1:${await freePort()}`
    const flags = ['--id', 'm1', '--listen', address, '--data', join(directory, 'copy')]
    await run(cliPath, ['restore', backup, ...flags, '--copy'])
    const copy = spawnCli(['meta', ...flags, '--peers', `m1=${address}`])
    const store = await connect({ meta: address })
    try {
      // A new client fails quickly while nothing listens.
      await until('the restored meta node answers', () => store.buckets.list())
      expect(await catalogueOf(store)).to.deep.equal(data.catalogue)
    } finally {
      await store.close()
      copy.child.kill('SIGKILL')
      await copy.ended
    }
  })

  it('serves the data and the clients after holdfast upgrade', async () => {
    await cluster.ok(['upgrade', '--yes'])
    await until('the newest version is in force', async () => (await cluster.status()).clusterVersion === newestVersion)
    await expectData()
    await expectClients()
    await cluster.untilAgreed()
    await cluster.untilFull()
    await cluster.ok(['fsck', '--deep'])
  })

  it("runs the release's commands, and prints every --json field that they print", async () => {
    const released = await releasedCommands(release, cluster.meta)
    let missing: string[] | undefined
    // Some fields appear only for a moment, such as those of a warning. A field that is gone is missing in every round.
    for (let round = 0; round < 3 && missing?.length !== 0; round++) {
      const before = await jsonFields(released, join(directory, `released-${round}`))
      const now = await jsonFields(async (args) => await cluster.ok(args), join(directory, `current-${round}`))
      expect(before.size).to.be.at.least(500)
      missing = (missing ?? [...before]).filter((field) => !now.has(field))
    }
    expect(missing).to.deep.equal([])
  })

  it('answers on the HTTP routes of the nodes and the console', async () => {
    const port = await freePort()
    const page = spawnCli(['console', '--port', String(port), '--meta', cluster.meta.join(',')])
    const api = [
      'state',
      'feed',
      'buckets',
      'objects?bucket=photos',
      'object?bucket=photos&key=copy',
      'incidents',
      'drill',
    ]
    const paths = ['', 'console.js', 'console.css', `api/chunk?id=${data.chunk}`, ...api.map((path) => `api/${path}`)]
    const urls = paths.map((path) => `http://127.0.0.1:${port}/${path}`)
    for (const id of ['m1', 's1']) {
      const http = Number(cluster.node(id).listen.split(':')[1]) + 1000
      urls.push(...['livez', 'readyz', 'metrics'].map((path) => `http://127.0.0.1:${http}/${path}`))
    }
    try {
      await until('the console serves', () => page.output().includes('the console is at'))
      for (const url of urls) {
        const answer = await fetch(url)
        await answer.body?.cancel()
        expect(answer.status, url).to.equal(200)
      }
    } finally {
      page.child.kill('SIGKILL')
      await page.ended
    }
  })

  it('restores the backup after the upgrade, when all meta nodes are lost', async () => {
    for (const node of cluster.nodes.filter(({ kind }) => kind === 'meta')) {
      await cluster.kill(node.id)
      await rm(node.directory, { recursive: true })
    }
    const { directory: home, listen } = cluster.node('m1')
    await run(cliPath, ['restore', backup, '--data', home, '--id', 'm1', '--listen', listen])
    cluster.startNode('m1')
    await cluster.untilReady('m1')
    await cluster.untilUp()
    await expectData([connect], [listen])
  })
})
