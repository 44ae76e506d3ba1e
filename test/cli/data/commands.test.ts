/** The everyday forms of put, get, cp, mv, cat, du, find, ls and rm, with filters and dry runs. */

import { mkdirSync, symlinkSync } from 'node:fs'
import { expect } from 'chai'
import { files, Kit, read, tree } from './kit.ts'

describe('data commands', () => {
  const kit = new Kit()

  it('puts files into a bucket or a directory of it under their own names', async () => {
    files('a', 'in/b', 'in/c', 'other/b')
    expect(await kit.json('put in/b photos/')).to.include({ bucket: 'photos', key: 'b' })
    expect(await kit.json('put a in/b in/c photos/dir/')).to.include({ files: 3, failed: 0 })
    await kit.ok('put -r in a photos/both/')
    await kit.fails('put a in/b photos/dir', 2, 'write "photos/dir/"')
    await kit.fails('put in/b other/b photos/dir/', 2, 'two sources are named "b"')
    await kit.fails('put - photos/', 2, 'has no name')
    await kit.fails('put missing in a photos/rest/', 1, /no such file[^]*use -r[^]*2 files could not be stored/)
    expect(kit.keys()).to.deep.equal(['b', 'both/a', 'both/in/b', 'both/in/c', 'dir/a', 'dir/b', 'dir/c', 'rest/a'])
  })

  it('gets objects into a directory, by default the working directory', async () => {
    await kit.objects('x/a', 'x/b')
    mkdirSync('there')
    for (const rest of ['', ' new/deep/', ' there', ' photos/x/b both/']) await kit.ok(`get photos/x/a${rest}`)
    await kit.ok('get -r photos/x')
    const written = tree('.').filter((name) => !name.endsWith('/'))
    expect(written).to.deep.equal(['a', 'both/a', 'both/b', 'new/deep/a', 'there/a', 'x/a', 'x/b'])
    await kit.fails('get photos/x/', 2, 'use -r')
  })

  it('copies and moves one file or object in every direction', async () => {
    files('a')
    await kit.ok('cp a photos/')
    await kit.ok('cp photos/a photos/dir/')
    await kit.ok('mv photos/dir/a photos/b')
    await kit.ok('mv photos/b holdfast://other:7400/photos/')
    await kit.ok('cp holdfast://other:7400/photos/b back')
    await kit.ok('mv ./a photos/c')
    await kit.fails('mv photos/c photos/a --if-absent', 4, 'exists')
    await kit.ok('mv photos/c ./out/')
    expect([kit.keys(), kit.keys(kit.other), tree('.')]).to.deep.equal([['a'], ['b'], ['back', 'out/', 'out/c']])
    expect([read('back'), read('out/c'), await kit.ok('cp photos/a -')]).to.deep.equal(['a', 'a', 'a'])
  })

  it('moves trees, and leaves what it skips or excludes with its directories', async () => {
    files('src/a', 'src/deep/b', 'src/logs/c.log', 'all/deep/d')
    symlinkSync('logs', 'src/link')
    expect(await kit.json('mv -r ./src photos/x --exclude *.log')).to.include({ files: 2, removed: 2, skipped: 1 })
    await kit.ok('mv -r ./all photos/x')
    await kit.ok('cp -r photos/x photos/y --include deep')
    await kit.ok('mv -r photos/x ./to')
    expect(kit.keys()).to.deep.equal(['y/deep/b', 'y/deep/d'])
    expect(tree('.')).to.deep.equal([
      'src/',
      'src/link',
      'src/logs/',
      'src/logs/c.log',
      'to/',
      'to/a',
      'to/deep/',
      'to/deep/b',
      'to/deep/d',
    ])
  })

  it('never takes bucket/name for a local path, and suggests the local spelling', async () => {
    files('docs/a', 'photos/a', 'My/a')
    await kit.objects('a')
    await kit.ok('cp photos/a photos/b')
    expect(await kit.ok('cat photos/b')).to.equal('a')
    await kit.fails('sync docs photos/x', 3, 'write ./docs')
    await kit.fails('sync photos docs', 3, 'write ./docs')
    await kit.fails('sync My photos/x', 2, 'write ./My')
    await kit.fails('cp -r docs photos/x', 3, 'write ./docs')
    await kit.fails('cp docs/a photos/', 3, 'write ./docs/a')
    await kit.fails('cp photos/a docs/new', 3, 'write ./docs/new')
    await kit.fails('mv photos/a photos', 2, 'also the name of a bucket')
    await kit.fails('cp ./docs/a photos', 2, 'both sides are local')
  })

  it('changes nothing in a dry run, and fails where the real run would', async () => {
    files('src/a', 'src/b')
    await kit.objects('x/a', 'x/c')
    const lines = [
      'put src/a photos/',
      'put -r src photos/y',
      'get photos/x/a new/',
      'get -r photos/x new',
      'cp photos/x/a photos/b',
      'mv photos/x/a photos/b',
      'mv ./src/a photos/',
      'mv photos/x/a b',
      'mv -r ./src photos/y',
      'mv -r photos/x ./new/deep',
      'sync photos/x ./src --delete',
      'sync ./src photos/x --delete',
      'rm photos/x/a',
      'rm -r photos',
      'mb fresh',
      'chunk put src/a',
    ]
    for (const line of lines) {
      expect(await kit.ok(`${line} --dry-run`), line).to.include('would')
      expect(await kit.json(`${line} --dry-run`), line).to.include({ dryRun: true })
    }
    await kit.fails('rm photos/none --dry-run', 3, 'none')
    await kit.fails('put src/a photos/x/a --if-absent --dry-run', 4, 'exists')
    await kit.fails('put -r src nowhere/x --dry-run', 3, 'nowhere')
    await kit.fails('rb photos --dry-run', 4, 'not empty')
    await kit.fails('mb photos --dry-run', 4, 'exists')
    expect(await kit.ok('mb -p photos --dry-run')).to.include('as it is')
    expect([kit.keys(), tree('.'), read('src/a')]).to.deep.equal([['x/a', 'x/c'], ['src/', 'src/a', 'src/b'], 'src/a'])
  })

  it('filters ls -r and rm -r, and refuses a filter that it would ignore', async () => {
    await kit.objects('x/a.jpg', 'x/a.txt', 'x/deep/b.jpg')
    expect(await kit.ok('ls -r photos/x/ --include deep/*')).to.match(/^.* x\/deep\/b.jpg\n$/)
    await kit.fails('rm photos/x/a.txt --exclude *.txt', 2, 'need -r')
    await kit.fails('get photos/x/a.txt --exclude *.txt', 2, 'need -r')
    await kit.fails('rm -r photos/x --include *.png', 3, 'nothing that --include and --exclude select')
    expect(await kit.json('rm -r photos/x --include *.jpg --exclude deep')).to.include({ removed: 1 })
    expect(kit.keys()).to.deep.equal(['x/a.txt', 'x/deep/b.jpg'])
  })

  it('concatenates objects', async () => {
    await kit.objects('one', 'two')
    expect(await kit.ok('cat photos/one photos/two')).to.equal('onetwo')
    expect(await kit.ok('cat photos/one --range 1-')).to.equal('ne')
    await kit.fails('cat photos/three', 3, 'three')
  })

  it('adds up sizes below a prefix, by directory on request', async () => {
    await kit.objects('x/a', 'x/b/1', 'x/b/c/2', 'x/d/3', 'xy')
    expect(await kit.json('du photos/x')).to.include({ bucket: 'photos', prefix: 'x', objects: 4, bytes: 20 })
    expect(await kit.json('du photos/xy')).to.include({ objects: 1, bytes: 2 })
    const rows = (await kit.ok('du photos -d 2 --exclude 3')).trim().split('\n')
    expect(rows.map((row) => row.trim().replace(/ +/g, ' '))).to.deep.equal([
      '12 B 2 objects photos/x/b/',
      '15 B 3 objects photos/x/',
      '17 B 4 objects photos/',
    ])
    await kit.fails('du photos/none', 3, 'nothing is stored')
  })

  it('finds objects by name, size and age', async () => {
    await kit.objects('a.jpg', 'deep/b.jpg', 'jpg/c.txt')
    const ages: Record<string, number> = { 'a.jpg': 40, 'deep/b.jpg': 2, 'jpg/c.txt': 0 }
    kit.intercept = (store) => ({
      list: async function* (bucket: string, options: object) {
        for await (const entry of store.list(bucket, options)) {
          yield { ...entry, modifiedMs: Date.now() - ages[entry.key]! * 86_400_000 }
        }
      } as typeof store.list,
    })
    const cases = {
      '--name *jpg': ['a.jpg', 'deep/b.jpg'],
      '--larger 5 --smaller 10B': ['jpg/c.txt'],
      '--older-than 30d': ['a.jpg'],
      '--older-than 1h --newer-than 7d': ['deep/b.jpg'],
      '--name none': [],
    }
    for (const [flags, keys] of Object.entries(cases)) {
      expect(await kit.ok(`find photos ${flags}`), flags).to.equal(keys.map((key) => `photos/${key}\n`).join(''))
    }
    expect(await kit.json('find photos/deep')).to.have.nested.property('0.key', 'deep/b.jpg')
    await kit.fails('find photos --larger big', 2, '--larger')
  })

  it('says when a transfer was stored in only one zone', async () => {
    files('docs/a')
    const lines = ['put docs/a photos/a', 'cp -r ./docs photos/b', 'sync ./docs photos/c']
    kit.cluster.meta.commitZones = 1
    for (const line of lines) expect(await kit.ok(`${line}1`), line).to.include('in 1 zone')
    kit.cluster.meta.commitZones = 2
    for (const line of lines) expect(await kit.ok(`${line}2`), line).not.to.include('zone')
  })

  it('suggests the local spelling first when the source is an existing directory', async () => {
    files('docs/a')
    await kit.fails(
      'sync docs photos/x',
      3,
      /^holdfast: "docs" is not treated as a local path; .*write \.\/docs; otherwise: .*no bucket docs/,
    )
  })
})
