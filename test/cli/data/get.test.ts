/** How `get` treats existing files, links and directories at the destination. */

import {
  chmodSync,
  chownSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { replaceFile } from '../../../src/cli/data/local/files.ts'
import { createFakeCluster, type FakeCluster } from '../../sdk/fakes/cluster.ts'
import { runOnFake, type Said } from '../../support/command-line.ts'

describe('get', () => {
  let cluster: FakeCluster
  let dir: string

  beforeEach(async () => {
    cluster = await createFakeCluster(3)
    dir = mkdtempSync(join(tmpdir(), 'holdfast-get-'))
  })

  afterEach(() => rmSync(dir, { recursive: true, force: true }))

  async function* stdin(): AsyncGenerator<Uint8Array> {
    yield Buffer.from('new')
  }

  const run = (...args: string[]): Promise<Said> => runOnFake(cluster, args, { stdin: stdin() })

  const read = (name: string): string => readFileSync(join(dir, name), 'utf8')

  it('writes through a link to its target, even if the target does not exist yet', async () => {
    await run('put', '-', 'photos/cat')
    for (const name of ['there', 'far/deep', 'far/side']) mkdirSync(join(dir, name), { recursive: true })
    writeFileSync(join(dir, 'there/old'), 'old')
    symlinkSync('there/old', join(dir, 'to-old'))
    symlinkSync('to-old', join(dir, 'to-link'))
    // ".." in a linked directory is the parent of the target, not of the link.
    symlinkSync('far/deep', join(dir, 'near'))
    symlinkSync('near/../side/made', join(dir, 'to-none'))
    symlinkSync(join(dir, 'there/made'), join(dir, 'to-absolute'))
    const cases = [
      ['to-link', 'there/old'],
      ['to-none', 'far/side/made'],
      ['to-absolute', 'there/made'],
    ] as const
    for (const [link, file] of cases) {
      const { code, err } = await run('get', 'photos/cat', join(dir, link))
      expect([code, err, read(file)], link).to.deep.equal([0, '', 'new'])
      expect(lstatSync(join(dir, link)).isSymbolicLink(), link).to.equal(true)
    }
    expect(readdirSync(join(dir, 'there')).sort()).to.deep.equal(['made', 'old'])
  })

  it('names the target of a link that cannot be written, and keeps the link', async () => {
    await run('put', '-', 'photos/cat')
    const cases = [
      ['round', 'round', 'too many levels of symbolic links'],
      ['lost', 'gone/file', /a link to ".*gone\/file": there is no such file or directory/],
      ['up', '.', 'it is a directory'],
    ] as const
    for (const [link, to, expected] of cases) {
      symlinkSync(to, join(dir, link))
      const { code, err } = await run('get', 'photos/cat', join(dir, link))
      expect(code, link).to.equal(1)
      expect(err).to.match(new RegExp(expected))
      expect(err).to.include(`write "${join(dir, link)}"`)
    }
    expect(readdirSync(dir).sort()).to.deep.equal(['lost', 'round', 'up'])
  })

  it('preserves the mode, owner and group of a file, whatever the umask', async () => {
    await run('put', '-', 'photos/cat')
    const path = join(dir, 'shared')
    const before = process.umask(0o077)
    try {
      for (const mode of [0o664, 0o775, 0o400, 0o4755]) {
        writeFileSync(path, 'old')
        // Only root may change the owner of a file.
        if (process.getuid?.() === 0) chownSync(path, 12, 34)
        chmodSync(path, mode)
        const { uid, gid } = statSync(path)
        const { code, err } = await run('get', 'photos/cat', path)
        const now = statSync(path)
        expect([code, err, read('shared')]).to.deep.equal([0, '', 'new'])
        expect([now.uid, now.gid]).to.deep.equal([uid, gid])
        // A write by a non-root user clears the setuid and setgid bits.
        expect(now.mode & 0o7777).to.equal(process.getuid?.() === 0 ? mode : mode & 0o777)
        rmSync(path)
      }
      await run('get', 'photos/cat', path)
      expect(statSync(path).mode & 0o7777).to.equal(0o600)
    } finally {
      process.umask(before)
    }
  })

  it('replaces a link inside a tree, because it could point outside', async () => {
    writeFileSync(join(dir, 'outside'), 'old')
    symlinkSync('outside', join(dir, 'link'))
    await replaceFile(join(dir, 'link'), stdin())
    expect([read('outside'), read('link')]).to.deep.equal(['old', 'new'])
  })

  it('reads the rest of a tree when an object conflicts with a directory, and names both', async () => {
    for (const key of ['a', 'a-b', 'a.b/c', 'a/b', 'a/b/c', 'ab', 'z/1']) await run('put', '-', `photos/t/${key}`)
    const { code, out, err } = await run('get', '-r', 'photos/t', join(dir, 'to'), '--json')
    expect(code).to.equal(1)
    expect(JSON.parse(out)).to.include({ files: 5, failed: 2 })
    for (const name of ['a', 'a-b', 'a.b/c', 'ab', 'z/1']) expect(read(`to/${name}`), name).to.equal('new')
    const lines = err.trimEnd().split('\n')
    expect(lines).to.have.lengthOf(3)
    expect(lines[0]).to.match(/^holdfast: a\/b: .*"photos\/t\/a" is an object too/)
    expect(lines[1]).to.match(/^holdfast: a\/b\/c: .*"photos\/t\/a" is an object too/)
    expect(lines[2]).to.match(/^holdfast: 2 objects could not be read/)
  })

  it('reads the rest of a tree when one object is lost, and exits with the code of that error', async () => {
    for (const key of ['a', 'b', 'c']) await run('put', '-', `photos/t/${key}`)
    const [chunk] = cluster.meta.objects.get('photos/t/b')?.chunks ?? []
    for (const node of cluster.storage) node.chunks.delete(chunk?.id ?? 0)
    const { code, err } = await run('get', '-r', 'photos/t', join(dir, 'to'))
    expect(code).to.equal(6)
    expect(err).to.match(/^holdfast: b: .*\nholdfast: 1 object could not be read/)
    expect(readdirSync(join(dir, 'to')).sort()).to.deep.equal(['a', 'c'])
  })
})
