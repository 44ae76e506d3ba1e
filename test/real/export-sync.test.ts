/** The way back from an export, by the printed commands. The lost server ran release 0.6.0. The tests run in order. */

import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { shellWord } from '../../src/base/shell-word.ts'
import { readTopic } from '../../src/cli/help/topics.ts'
import type { Store } from '../../src/sdk/api/types.ts'
import { content } from '../support/content.ts'
import { Guide } from '../support/guides/guide.ts'
import { cliPath, type Ended, runCli, spawnCli, spawnProgram } from '../support/processes.ts'
import { release060 } from '../support/released.ts'
import { untilJournaled } from '../support/server/journal.ts'
import { testMachines } from '../support/server/machines.ts'

const MiB = 2 ** 20
const keys = ['../../escaped', '/rooted', 'a', 'a/b', 'twice//slashed', 'n'.repeat(300), 'line\nbreak', 'plain']

/** All that an application sees of each object. */
async function objectsOf(store: Store): Promise<Record<string, unknown>> {
  const found: Record<string, unknown> = {}
  for (const { name } of await store.buckets.list()) {
    found[name] = 'a bucket'
    for await (const { key } of store.list(name)) {
      const object = await store.get(name, key)
      const { contentType, metadata, tags, headers, s3Etag, encryption } = object.head
      const { etag } = await store.contentTag(await object.bytes())
      found[`${name}/${key}`] = { contentType, metadata, tags, headers, s3Etag, encryption, etag }
    }
  }
  return found
}

describe('real processes: export and then sync', () => {
  const machine = testMachines()
  const image = content(3, 8192)
  let original: Record<string, unknown>
  let [keyFile, out] = ['', '']

  /** Runs a line as root on the new server. */
  function type(line: string): Promise<Ended> {
    const env = { PATH: `${machine.path('bin')}:${process.env['PATH']}` }
    return spawnProgram('sh', ['-c', line.replace(/^sudo /, '')], { env }).ended
  }

  async function expectExit(line: string, code: number): Promise<string> {
    const ended = await type(line)
    expect(ended.code, ended.stdout + ended.stderr).to.equal(code)
    return ended.stdout + ended.stderr
  }

  const inCluster = (): Promise<Record<string, unknown>> => machine('new').withStore(objectsOf)
  const sync = (flags: string, code: number): Promise<string> =>
    expectExit(`holdfast sync ${shellWord(out)} ${flags}`, code)

  function empty(): Promise<void> {
    return machine('new').withStore(async (store) => {
      for (const { name } of await store.buckets.list()) {
        for await (const { key } of store.list(name)) await store.delete(name, key)
      }
    })
  }

  before(async () => {
    const old = machine('old')
    ;[keyFile, out] = [machine.path('master.key'), machine.path("it's out")]
    old.build = (await release060()).cli
    await Promise.all([old, machine('new')].map((one) => one.start(['--init', '--single'])))
    await old.ok(`master-key export ${keyFile}`)
    await old.withStore(async (store) => {
      for (const name of ['files', 'empty']) await store.buckets.create(name)
      for (const [at, key] of keys.entries()) {
        const attributes = {
          metadata: { at: `${at}` },
          tags: { kind: 'test' },
          headers: { 'cache-control': 'no-cache' },
        }
        await store.put('files', key, content(at, 50), {
          ...attributes,
          contentType: `image/x-${at}`,
          md5: at % 2 === 0,
        })
      }
      await store.put('files', 'folder/', '', { contentType: 'application/x-directory', md5: true })
      await store.put('files', 'large', content(20, 5 * MiB), { md5: true })
      await store.put('files', 'migrated', 'text', { digests: () => ({ s3Etag: 'ab'.repeat(16) }) })
      await store.put('files', 'secret', 'hidden', { encryption: 'cluster', md5: true })
      await store.volumes.create('vm', { size: 4 * MiB, fill: (volume) => volume.write(MiB, image) })
      original = await objectsOf(store)
    })
    await untilJournaled(old)
    await old.kill()
    mkdirSync(machine.path('bin'))
    const dir = `$([ "$1" = export ] || echo --dir ${machine('new').dir})`
    writeFileSync(machine.path('bin/holdfast'), `#!/bin/sh\nexec ${process.execPath} ${cliPath} "$@" ${dir}\n`, {
      mode: 0o755,
    })
  })

  it('stores the rest of an export that lacks an object, and fails, by the commands of the runbook', async () => {
    const page = readTopic('recover') ?? ''
    const typed = (pattern: RegExp): string =>
      (pattern.exec(page)?.[0] ?? 'false')
        .replace('/disks/a /disks/b', machine('old').disk)
        .replace('/mnt/out', shellWord(out))
    await expectExit(typed(/^sudo holdfast export .*/m), 6)
    const said = await expectExit(typed(/sudo holdfast sync [^`\n]*/), 6)
    expect(said).to.include('files/secret: the export could not read it').and.include('failed: 1')
    const { 'files/secret': _lost, ...rest } = original
    expect(await inCluster()).to.eql(rest)
  })

  it('returns every object as it was, by the command that export prints', async () => {
    const said = await expectExit(
      `holdfast export --disk ${machine('old').disk} --into ${shellWord(out)} --master-key-file ${keyFile}`,
      0,
    )
    expect(await expectExit(/again, run: (.*)/.exec(said)![1]!, 0)).to.include(
      `copied: 1 (6 B), unchanged: ${keys.length + 4}`,
    )
    expect(await inCluster()).to.eql(original)
    expect(await sync('--json', 0)).to.include('"complete":true')
    await machine('new').withStore(async ({ volumes }) => {
      const volume = await volumes.open('vm', { mode: 'read-only' })
      expect(Buffer.compare(await volume.read(MiB, image.length), image)).to.equal(0)
    })
  })

  it('keeps a newer object, and stores no changed file, unless --yes is given', async () => {
    await machine('new').withStore(async (store) => {
      await store.put('files', 'a', 'newer')
      for (const key of ['large', 'plain']) await store.delete('files', key)
    })
    writeFileSync(join(out, 'files/large'), content(21, 5 * MiB))
    writeFileSync(join(out, 'files/plain'), content(22, 50))
    const before = await inCluster()
    expect(await sync('--include files/a', 4)).to.include('files/a: the cluster has another version')
    expect((await sync('--exclude files/a', 6)).match(/has changed since the export/g)).to.have.length(2)
    expect(await sync('--yes --dry-run', 0)).to.include('would be copied: 3')
    expect(await inCluster()).to.eql(before)
    expect(await sync('--yes', 0)).to.include('copied: 3')
    expect((await inCluster())['files/a']).to.eql(original['files/a'])
  })

  it('fails for an export that was interrupted, and for a damaged list', async () => {
    const copy = machine.path('interrupted')
    cpSync(out, copy, { recursive: true })
    const list = readFileSync(join(copy, '_objects.jsonl'), 'utf8')
    writeFileSync(join(copy, '_objects.jsonl'), list.replace(/[^\n]*\n$/, ''))
    expect(await expectExit(`holdfast sync ${copy}`, 6)).to.match(/interrupted or incomplete/)
    writeFileSync(join(copy, '_objects.jsonl'), list)
    const marker: object = JSON.parse(readFileSync(join(copy, '_export.json'), 'utf8')) as object
    writeFileSync(join(copy, '_export.json'), JSON.stringify({ ...marker, unfinished: [''] }))
    writeFileSync(join(copy, '_objects.jsonl'), '{"bucket":', { flag: 'a' })
    expect(await expectExit(`holdfast sync ${copy}`, 6)).to.match(/1 damaged line, and the export was interrupted/)
    rmSync(join(copy, '_objects.jsonl'))
    expect((await runCli(['sync', copy])).stderr).to.include("missing required argument 'destination'")
  })

  it('names the way back when a folder of an export is stored as plain files', async () => {
    const said = await expectExit(`holdfast sync ${shellWord(join(out, 'files/a'))} empty --dry-run`, 0)
    expect(said).to.include(`run "holdfast sync ${shellWord(out)}"`)
  })

  it('reads an export that release 0.6.0 wrote, by the command of the page', async () => {
    await empty()
    const [{ build, disk }, released] = [machine('old'), machine.path('released')]
    const ended = await spawnCli(['export', '--disk', disk, '--into', released, '--master-key-file', keyFile], {
      cli: build,
    }).ended
    expect(ended.code, ended.stderr).to.equal(0)
    const { code } = new Guide('export/back-into-a-cluster').next('holdfast sync')
    expect(await expectExit(code.replace('/mnt/out', released), 0)).to.include('did not record whether it was complete')
    // That release does not list the encryption.
    expect(await inCluster()).to.eql({
      ...original,
      'files/secret': { ...(original['files/secret'] as object), encryption: undefined },
    })
  })
})
