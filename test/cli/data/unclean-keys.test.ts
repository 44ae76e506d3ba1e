/** Keys that S3 clients can create and that are no file names: `dir/`, `a//b`, `/a` and `../x`. */

import { mkdirSync } from 'node:fs'
import { expect } from 'chai'
import { files, Kit, tree } from './kit.ts'

const unclean = ['../x', './x', '/abs', 'a/../../y', 'a/..', 'a//b', 'full/']

describe('keys that are no file names', () => {
  const kit = new Kit()
  const markers = async (...keys: string[]): Promise<void> => {
    for (const key of keys) await kit.store.put('photos', key, '')
  }

  it('are listed, read and removed', async () => {
    await kit.objects(...unclean)
    const listed = await kit.ok('ls -r photos')
    for (const key of unclean) {
      expect(listed).to.include(` ${key}\n`)
      expect(await kit.ok(`cat photos/${key}`)).to.equal(key)
      await kit.ok(`rm photos/${key}`)
    }
    expect(kit.keys()).to.deep.equal([])
  })

  it('are not created', async () => {
    files('f', 'd/f')
    await kit.objects('ok', 'from/a//b')
    for (const line of [
      'put f photos/a//b',
      'put f photos//a',
      'put f photos/../',
      'cp photos/ok photos/./x',
      'put -r d photos/a/..',
      'sync ./d photos//d',
      'cp -r photos/from photos/to',
    ]) {
      await kit.fails(line, 2, 'segment')
    }
    expect(kit.keys()).to.deep.equal(['from/a//b', 'ok'])
  })

  for (const line of [
    'get -r photos/p one/two',
    'mv -r photos/p ./one/two',
    'sync photos/p ./one/two --delete --yes',
  ]) {
    it(`fail alone, and write and delete nothing: ${line}`, async () => {
      await kit.objects(...[...unclean, 'ok'].map((key) => `p/${key}`))
      await markers('p/../made/', 'p//')
      files('one/two/extra', 'one/x')
      const before = kit.keys()
      await kit.fails(line, 2, '../x: the name has an empty')
      expect(tree('.')).to.deep.equal(['one/', 'one/two/', 'one/two/extra', 'one/two/ok', 'one/x'])
      expect(kit.keys()).to.deep.equal(before)
    })
  }

  it('give a single download only their last segment', async () => {
    await kit.objects('../x', 'a/..', 'a/../../y')
    mkdirSync('one/two', { recursive: true })
    await kit.ok('get photos/../x photos/a/../../y one/two/')
    await kit.fails('get photos/a/.. one/two/', 2, 'has no name of its own')
    expect(tree('.')).to.deep.equal(['one/', 'one/two/', 'one/two/x', 'one/two/y'])
  })

  it('that are folder markers are skipped by a download, and removed by rm -r', async () => {
    await markers('p/', 'p/dir/', 'p/empty/')
    await kit.objects('p/dir/f')
    expect(await kit.json('get -r photos/p out')).to.include({ files: 1, skipped: 3, failed: 0 })
    expect(await kit.json('get -r photos/p/empty out')).to.include({ files: 0, skipped: 1 })
    expect(tree('out')).to.deep.equal(['dir/', 'dir/f'])
    await kit.ok('rm -r photos/p')
    expect(kit.keys()).to.deep.equal([])
  })

  it('that are folder markers stay in sync --delete while the source has their folder', async () => {
    await markers('p/', 'p/dir/', 'p/empty/', 'p/gone/', 'p/kept/')
    await kit.objects('p/gone/f', 'q/dir/f')
    files('d/dir/f')
    mkdirSync('d/empty')
    await kit.ok('sync ./d photos/p --delete --yes --exclude kept/')
    expect(kit.keys()).to.deep.equal(['p/', 'p/dir/', 'p/dir/f', 'p/empty/', 'p/kept/', 'q/dir/f'])
    await kit.ok('sync photos/q photos/p --delete --yes')
    expect(kit.keys()).to.deep.equal(['p/', 'p/dir/', 'p/dir/f', 'q/dir/f'])
  })

  it('that are folder markers neither protect extra files nor count as content', async () => {
    await markers('p/', 'p/dir/', 'only/dir/')
    await kit.objects('p/dir/a.jpg')
    files('d/dir/b.jpg')
    await kit.fails('sync photos/only ./d --delete --yes', 4, 'there is nothing in')
    await kit.ok('sync photos/p ./d --delete --yes --include *.jpg')
    expect(tree('d')).to.deep.equal(['dir/', 'dir/a.jpg'])
  })
})
