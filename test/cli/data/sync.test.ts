/** `holdfast sync` with in-memory clusters and real directories: what it copies, skips and prints. */

import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { createClient } from '../../../src/sdk/client.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { createFakeCluster, type FakeCluster } from '../../sdk/fakes/cluster.ts'
import { jsonOf, runHoldfast, type Said } from '../../support/command-line.ts'

const otherMeta = 'other:7400'

describe('sync', () => {
  let here: FakeCluster
  let there: FakeCluster
  let dir: string
  let onSaid: () => void

  beforeEach(async () => {
    // Real-time clocks, because transfers are slow on a busy machine.
    here = await createFakeCluster(3, 1)
    there = await createFakeCluster(3, 1)
    there.meta.clusterId = 'c2'
    there.meta.admin.status = { clusterId: 'c2' }
    dir = mkdtempSync(join(tmpdir(), 'holdfast-sync-'))
    onSaid = () => undefined
  })

  afterEach(() => rmSync(dir, { recursive: true, force: true }))

  const open = (cluster: FakeCluster): Store => createClient(cluster.env, { meta: ['meta:7400'], retryMs: 2000 })

  async function sync(...args: string[]): Promise<Said> {
    let err = ''
    const stderr = {
      write: (text: string) => {
        err += text
        onSaid()
      },
    }
    const connect = async ({ meta }: { meta?: string | undefined }) => open(meta === otherMeta ? there : here)
    return { ...(await runHoldfast(['sync', ...args], { connect, stderr })), err }
  }

  const totals = (...args: string[]): Promise<Record<string, unknown>> => jsonOf(sync(...args, '--json'))

  function file(name: string, content: string, seconds = 1_600_000_000): string {
    const path = join(dir, name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, content)
    utimesSync(path, seconds, seconds)
    return path
  }

  async function using<T>(cluster: FakeCluster, work: (store: Store) => Promise<T>): Promise<T> {
    const store = open(cluster)
    try {
      return await work(store)
    } finally {
      await store.close()
    }
  }

  it('compares the content of an object whose etag does not come from its content alone', async () => {
    const text = 'x'.repeat(100_000)
    const writer = createClient(here.env, { meta: ['meta:7400'], chunkBytes: 64 * 1024 })
    await writer.put('photos', 'x/a', text)
    await writer.close()
    Object.assign(here.meta.objects.get('photos/x/a')?.entry ?? {}, { attributes: { parts: 2 } })
    file('from/a', text)
    expect(await totals(`${dir}/from`, 'photos/x')).to.include({ copied: 0, same: 1 })
    file('from/a', 'y'.repeat(100_000))
    expect(await totals(`${dir}/from`, 'photos/x')).to.include({ copied: 1, same: 0 })
  })

  it('syncs a directory to a cluster, skips unchanged files, and syncs it back with modification times', async () => {
    // In byte order "a.txt" sorts between "a-b" and "a/b". Both sides must use that order.
    for (const name of ['a-b', 'a.txt', 'a/b', 'a/ü/c', 'z']) file(`from/${name}`, `content of ${name}`)
    expect(await totals(`${dir}/from`, 'photos/x')).to.include({ copied: 5, same: 0, failed: 0 })
    expect([...here.meta.objects.keys()]).to.have.members(
      ['a-b', 'a.txt', 'a/b', 'a/ü/c', 'z'].map((name) => `photos/x/${name}`),
    )
    file('from/a/b', 'another one')
    expect(await totals(`${dir}/from`, 'photos/x')).to.include({ copied: 1, same: 4 })
    expect(await totals('photos/x', `${dir}/back`)).to.include({ copied: 5 })
    expect(readFileSync(join(dir, 'back/a/b'), 'utf8')).to.equal('another one')
    expect(statSync(join(dir, 'back/a/ü/c')).mtimeMs).to.equal(1_600_000_000_000)
    expect(await totals('photos/x', `${dir}/back`)).to.include({ copied: 0, same: 5 })
  })

  it('copies objects with their type and metadata to another cluster, and by reference within one', async () => {
    await using(here, async (store) => {
      const described = { contentType: 'image/png', metadata: { by: 'me' } }
      await store.put('photos', 'p/cat', 'meow', described)
      await store.put('photos', 'p/dog', new Uint8Array(5_000_000).fill(7))
    })
    expect(await totals('photos/p', `holdfast://${otherMeta}/photos/q`)).to.include({ copied: 2 })
    expect(await totals('photos/p', `holdfast://${otherMeta}/photos/q`)).to.include({ copied: 0, same: 2 })
    await using(there, async (store) => {
      const cat = await store.get('photos', 'q/cat')
      expect(await cat.text()).to.equal('meow')
      expect(cat.contentType).to.equal('image/png')
      expect(cat.metadata).to.include({ by: 'me' })
    })
    const stored = here.storage.reduce((sum, node) => sum + node.chunks.size, 0)
    expect(await totals('photos/p', 'photos/copy')).to.include({ copied: 2 })
    expect(here.storage.reduce((sum, node) => sum + node.chunks.size, 0)).to.equal(stored)
  })

  it('deletes only with --delete and --yes, offers a preview, and never deletes for an empty source', async () => {
    file('from/kept', '1')
    await using(here, async (store) => {
      await store.put('photos', 'x/kept', '1')
      await store.put('photos', 'x/gone', '2')
    })
    expect(await totals(`${dir}/from`, 'photos/x')).to.include({ copied: 0, same: 1, extra: 1, deleted: 0 })
    const refused = await sync(`${dir}/from`, 'photos/x', '--delete')
    expect([refused.code, refused.err]).to.deep.equal([4, refused.err])
    expect(refused.err).to.contain('--yes')
    const shown = await sync(`${dir}/from`, 'photos/x', '--delete', '--dry-run')
    expect(shown.out).to.match(/^delete {2}gone\nwould be .*deleted: 1/)
    expect(here.meta.objects.has('photos/x/gone')).to.equal(true)
    mkdirSync(join(dir, 'empty'))
    expect((await sync(`${dir}/empty`, 'photos/x', '--delete', '--yes')).code).to.equal(4)
    expect((await sync(`${dir}/empty`, 'photos/x')).err).to.contain('there is nothing in')
    expect(await totals(`${dir}/from`, 'photos/x', '--delete', '--yes')).to.include({ deleted: 1 })
    expect([...here.meta.objects.keys()]).to.deep.equal(['photos/x/kept'])
  })

  it('reports keys that cannot be file names, continues, and exits with an error', async () => {
    const long = 'l'.repeat(300)
    await using(here, async (store) => {
      for (const key of ['x/a', 'x/a/b', `x/${long}`, 'x/fine']) await store.put('photos', key, key)
    })
    const { code, out, err } = await sync('photos/x', `${dir}/to`, '--json')
    expect(code).to.equal(1)
    expect(JSON.parse(out)).to.include({ copied: 2, failed: 2 })
    expect(err).to.match(/l+: .*too long for this filesystem\n/)
    expect(err).to.match(/is a file, not a directory|it is a directory|something that is not a file/)
    expect(err).to.match(/2 names could not be synced/)
    expect(readFileSync(join(dir, 'to/fine'), 'utf8')).to.equal('x/fine')
  })

  it('continues after a dangling link, and keeps that name at the destination', async () => {
    for (const name of ['a', 'z']) file(`from/${name}`, name)
    symlinkSync('nowhere', join(dir, 'from/link'))
    await using(here, (store) => store.put('photos', 'x/link', 'from a better day'))
    const { code, out, err } = await sync(`${dir}/from`, 'photos/x', '--delete', '--yes', '--json')
    expect(code).to.equal(1)
    expect(JSON.parse(out)).to.include({ copied: 2, failed: 1, deleted: 0 })
    expect(err).to.match(/link: .*there is no such file/)
    expect([...here.meta.objects.keys()]).to.have.members(['photos/x/a', 'photos/x/link', 'photos/x/z'])
  })

  it('continues after a directory vanishes, and keeps its contents at the destination', async () => {
    for (const name of ['b/1', 'b/c/2', 'd']) file(`from/${name}`, name)
    await sync(`${dir}/from`, 'photos/x')
    await using(here, (store) => store.put('photos', 'x/b/c.txt', ''))
    file('from/e', 'new')
    symlinkSync('/', join(dir, 'from/b/a'))
    // Remove it after its parent was listed, when the warning about the skipped link is printed.
    onSaid = () => rmSync(join(dir, 'from/b/c'), { recursive: true, force: true })
    const { code, out, err } = await sync(`${dir}/from`, 'photos/x', '--delete', '--yes')
    expect([code, out, err.includes('b/c/: read ')]).to.deep.equal([
      1,
      'copied: 1 (3 B), unchanged: 2, only at the destination: 1, failed: 1\n',
      true,
    ])
    expect([...here.meta.objects.keys()]).to.have.members(
      ['b/1', 'b/c.txt', 'b/c/2', 'd', 'e'].map((name) => `photos/x/${name}`),
    )
  })

  it('keeps destination entries for skipped sources, such as directory links and pipes', async () => {
    for (const name of ['a', 'elsewhere/1']) file(`from/${name}`, name)
    symlinkSync('elsewhere', join(dir, 'from/link'))
    symlinkSync('/dev/null', join(dir, 'from/device'))
    const kept = ['device', 'link/1', 'link/deep/2']
    for (const name of [...kept, 'link-1', 'other']) await using(here, (store) => store.put('photos', `x/${name}`, ''))
    const { code, out, err } = await sync(`${dir}/from`, 'photos/x', '--delete', '--yes')
    expect([code, out]).to.deep.equal([0, 'copied: 2 (12 B), unchanged: 0, deleted: 2\n'])
    expect(err.match(/is skipped/g)?.length).to.equal(2)
    const names = ['a', 'elsewhere/1', ...kept].map((name) => `photos/x/${name}`)
    expect([...here.meta.objects.keys()]).to.have.members(names)
  })

  it('refuses two directories, overlapping locations and an incomplete address', async () => {
    const cases = [
      [dir, './x'],
      ['photos', 'photos/x'],
      ['photos/x', 'holdfast://a:1'],
      ['photos/x', 'photos/x'],
    ] as const
    for (const [from, to] of cases) expect((await sync(from, to)).code, `${from} ${to}`).to.equal(2)
    expect((await sync('/nowhere/at/all', 'photos')).code).to.equal(1)
  })
})
