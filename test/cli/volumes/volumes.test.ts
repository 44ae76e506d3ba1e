/** `holdfast volume`, and the reserved bucket in other commands, on a real cluster in this process. */

import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { expect } from 'chai'
import type { Surroundings } from '../../../src/cli/context.ts'
import { deviceSize } from '../../../src/cli/volumes/raw-image.ts'
import { openStore } from '../../../src/main/open-store.ts'
import { StoreError } from '../../../src/model/errors.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { VolumeEntry } from '../../../src/sdk/api/volume-types.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'
import { spawnCli } from '../../support/processes.ts'
import { type SmallCluster, startSmallCluster } from '../../support/s3/cluster.ts'

const MiB = 2 ** 20
type More = Partial<Surroundings>

/** Has data at both ends and across a 4 MiB boundary, one lone byte, and a size that is no multiple of a block. */
function sparseImage(): Buffer {
  const image = Buffer.alloc(41 * MiB + 100)
  randomBytes(5000).copy(image, 0)
  randomBytes(MiB).copy(image, 3.5 * MiB)
  for (let at = 9; at < 41; at += 4) image[at * MiB + 4095] = at
  image[image.length - 1] = 1
  return image
}

describe('holdfast volume', () => {
  let cluster: SmallCluster
  let dir: string
  const connect = (): Promise<Store> => openStore({ meta: [cluster.meta] }, { sessions: false })
  const run = (line: string, more: More = {}): Promise<Said> => runHoldfast(line.split(' '), { connect, ...more })
  async function ok(line: string, more?: More): Promise<string> {
    const { code, out, err } = await run(line, more)
    expect([code, err], line).to.deep.equal([0, ''])
    return out
  }
  const json = async <T = VolumeEntry>(line: string): Promise<T> => JSON.parse(await ok(`${line} --json`)) as T
  async function fails(line: string, message: string, more?: More): Promise<string> {
    const { code, out, err } = await run(line, more)
    expect(err, line)
      .to.include(message)
      .and.match(/^holdfast: .*\n$/)
    expect([code > 0, out], line).to.deep.equal([true, ''])
    return err
  }
  const names = async (): Promise<string[]> => (await cluster.store.volumes.list()).map(({ name }) => name)
  async function exported(name: string): Promise<Buffer> {
    const pieces: Buffer[] = []
    expect(
      await ok(`volume export ${name} -`, { writeOut: async (bytes) => void pieces.push(Buffer.from(bytes)) }),
    ).to.equal('')
    return Buffer.concat(pieces)
  }

  before(async () => {
    cluster = await startSmallCluster({ storage: 3 })
  })
  after(() => {
    return cluster.stop()
  })
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-volume-'))
  })
  afterEach(async () => {
    rmSync(dir, { recursive: true, force: true })
    for (const name of await names()) await cluster.store.volumes.delete(name, { force: true })
  })

  it('creates, lists, grows, snapshots, clones and removes volumes', async () => {
    expect(await ok('volume ls')).to.include('no volumes')
    expect(await ok('volume create vm1 --size 1TiB --replicas 2 --write all')).to.equal('created volume vm1  1.0 TiB\n')
    expect(await json('volume info vm1')).to.include({ size: 2 ** 40, replicas: 2, write: 'all', attachment: null })
    expect(await json('volume snapshot vm1 monday')).to.include({ name: 'vm1@monday', readOnly: true })
    expect(await json('volume resize vm1 --size 2TiB')).to.include({ size: 2 ** 41 })
    expect(await ok('volume snapshot vm1@tuesday')).to.equal('created snapshot vm1@tuesday  2.0 TiB\n')
    expect(await json('volume clone vm1@monday vm2')).to.include({ name: 'vm2', size: 2 ** 40, readOnly: false })
    expect(await ok('volume info vm2')).to.match(/^created .* from vm1@monday\nstate +detached\n$/m)
    expect(await ok('volume ls')).to.match(/^vm1 +2.0 TiB +0 B +detached +- +-\nvm1@monday +1.0 TiB +0 B +snapshot /m)
    expect(await json('volume rm vm1')).to.deep.equal({ name: 'vm1', removed: true, keptAs: null, reason: 'undo-off' })
    expect(await ok('volume rm vm1@monday')).to.equal('removed snapshot vm1@monday\n')
    expect((await json<VolumeEntry[]>('volume ls')).map(({ name }) => name)).to.deep.equal(['vm1@tuesday', 'vm2'])
  })

  it('refuses bad input with one line, and changes nothing', async () => {
    const before = await json('volume create vm1 --size 1GiB')
    writeFileSync(join(dir, 'empty'), '')
    writeFileSync(join(dir, 'image'), Buffer.alloc(2048, 1))
    const refusals = {
      'create vm2': "required option '--size",
      'create vm2 --size big': 'is not a size',
      'create vm2 --size 0': 'out of range',
      'create vm2 --size 65TiB': 'out of range',
      'create vm2 --size 1GiB --replicas 9': 'out of range',
      'create a/b --size 1GiB': 'is not valid',
      'create vm1 --size 2GiB': 'volume vm1 exists',
      'resize vm1 --size 1MiB': 'cannot shrink',
      'snapshot vm1': 'write VOLUME SNAPSHOT',
      'snapshot vm1@a b': 'write VOLUME SNAPSHOT',
      'snapshot vm1@': 'snapshot name "" is not valid',
      'clone none vm2': 'volume none does not exist',
      'info none': 'volume none does not exist',
      'rm none': 'volume none does not exist',
      'import - vm2': 'give --size',
      'import - vm2 --size 1GiB': 'stdin is empty',
      [`import ${dir}/none vm2`]: 'no such file',
      [`import ${dir} vm2`]: 'it is a directory\n',
      [`import ${dir}/empty vm2`]: 'is empty',
      [`import ${dir}/image vm2 --size 1KiB`]: 'more than 1024 bytes',
      [`import ${dir}/image vm1`]: 'volume vm1 exists',
      'export vm1 - --json': 'both want stdout',
      [`export none ${dir}/out`]: 'volume none does not exist',
      [`export vm1 ${dir}`]: 'it is a directory',
      [`export vm1 ${dir}/none/out`]: 'no such file',
    }
    for (const [line, message] of Object.entries(refusals)) await fails(`volume ${line}`, message)
    expect(await json('volume ls')).to.deep.equal([before])
    expect(readdirSync(dir).sort()).to.deep.equal(['empty', 'image'])
  })

  it('imports an image without its zeros, and exports it to a sparse file, a pipe and stdout', async () => {
    const image = sparseImage()
    const [from, to, pipe] = [join(dir, 'in'), join(dir, 'out'), join(dir, 'pipe')]
    writeFileSync(from, image)
    const volume = await json(`volume import ${from} vm1`)
    expect(volume).to.include({ size: image.length, state: 'ready' })
    expect(volume.storedBytes).to.be.within(MiB, 1.1 * MiB)
    writeFileSync(to, 'old content', { mode: 0o600 })
    expect(await json(`volume export vm1 ${to}`)).to.include({ size: image.length, dataBytes: MiB + 10 * 4096 + 100 })
    expect(readFileSync(to).equals(image)).to.equal(true)
    expect(statSync(to).blocks * 512).to.be.below(4 * MiB)
    expect(statSync(to).mode & 0o777).to.equal(0o600)
    expect((await exported('vm1')).equals(image)).to.equal(true)
    execFileSync('mkfifo', [pipe])
    const [piped] = await Promise.all([readFile(pipe), ok(`volume export vm1 ${pipe}`)])
    expect([piped.equals(image), statSync(pipe).isFIFO()]).to.deep.equal([true, true])
    expect((await json('volume info vm1')).attachment).to.equal(null)
  })

  it('exports a large empty range without reading it', async () => {
    writeFileSync(join(dir, 'in'), 'boot')
    await ok(`volume import ${dir}/in vm1 --size 1TiB`)
    await ok(`volume export vm1 ${dir}/out`)
    expect(statSync(join(dir, 'out')).size).to.equal(2 ** 40)
    await fails('volume export vm1 - --timeout 300ms', 'not done within', { writeOut: async () => undefined })
  })

  it('imports stdin, and keeps no volume if the input is too long, fails or hangs', async () => {
    const data = randomBytes(10_000)
    const input = (): More => ({ stdin: Readable.from([data.subarray(0, 7), data.subarray(7)]) })
    await ok('volume import - exact --size 10000B', input())
    expect(await exported('exact')).to.deep.equal(data)
    expect((await run('volume import - short --size 16KiB', input())).err).to.include('ended after 10000 of 16384')
    expect(await exported('short')).to.deep.equal(Buffer.concat([data], 16384))
    await fails('volume import - long --size 9999B', 'more than 9999 bytes', input())
    async function* ending(end: () => Promise<never>): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(5 * MiB, 1)
      await end()
    }
    await fails('volume import - broken --size 1GiB', 'read stdin: cut', {
      stdin: ending(() => Promise.reject(new Error('cut'))),
    })
    let interrupt = (_code: number): void => undefined
    const hung = await run('volume import - hung --size 1GiB', {
      stdin: ending(() => new Promise(() => interrupt(130))),
      onInterrupt: (handler) => {
        interrupt = handler
        return () => undefined
      },
    })
    expect(hung.code).to.equal(130)
    expect(await names()).to.deep.equal(['exact', 'short'])
  })

  it('detaches the volume when the reader of stdout leaves', async () => {
    await ok('volume create vm1 --size 1GiB')
    const { child, ended } = spawnCli(['volume', 'export', 'vm1', '-', '--meta', cluster.meta])
    child.stdout?.once('data', () => child.stdout?.destroy())
    expect(await ended).to.include({ code: 141, stderr: '' })
    expect((await json('volume info vm1')).attachment).to.equal(null)
  })

  it('warns of a qcow2 image', async () => {
    writeFileSync(join(dir, 'in'), Buffer.from('514649fb00000003', 'hex'))
    expect((await run(`volume import ${dir}/in vm1`)).err).to.include('looks like qcow2')
  })

  it('leaves the old file in place if a read fails', async () => {
    writeFileSync(join(dir, 'image'), sparseImage())
    await ok(`volume import ${dir}/image vm1`)
    const image = readFileSync(join(dir, 'image'))
    writeFileSync(join(dir, 'image'), 'old')
    const failing = async (): Promise<Store> => {
      const store = await connect()
      const open = store.volumes.open.bind(store.volumes)
      store.volumes.open = async (name, options) => {
        const volume = await open(name, options)
        const read = volume.read.bind(volume)
        volume.read = (offset, length) =>
          offset > 8 * MiB ? Promise.reject(new StoreError('DATA_LOST', 'no replica')) : read(offset, length)
        return volume
      }
      return store
    }
    await fails(
      `volume export vm1 ${dir}/image`,
      'no replica. To export the rest and list the gaps, add --skip-damaged',
      { connect: failing },
    )
    expect([readdirSync(dir), readFileSync(join(dir, 'image'), 'utf8')]).to.deep.equal([['image'], 'old'])
    const { code, out, err } = await run(`volume export vm1 ${dir}/image --skip-damaged --json`, { connect: failing })
    const { gaps } = JSON.parse(out) as { gaps: { offset: number; length: number }[] }
    expect([code, gaps[0]?.offset]).to.deep.equal([6, 9 * MiB])
    for (const { offset, length } of gaps) expect(err).to.include(`gap: ${length} bytes at offset ${offset}`)
    const rest = readFileSync(join(dir, 'image'))
    expect(rest.equals(Buffer.concat([image.subarray(0, 9 * MiB)], image.length))).to.equal(true)
    expect(await json(`volume export vm1 ${dir}/image --skip-damaged`)).to.deep.include({ gaps: [], lostFlushes: 0 })
  })

  it('shows the client of an attached volume as text, and exports only a snapshot of it', async () => {
    await ok('volume create vm1 --size 4KiB')
    const volume = await cluster.store.volumes.open('vm1', { client: 'host\x1b[2J\u009b\n1' })
    await volume.write(0, Buffer.alloc(4096, 7))
    await volume.flush()
    expect(await ok('volume ls')).to.match(/attached, write-back +\ds ago +host\\u001b\[2J\\u009b\\u000a1\n$/)
    expect(await ok('volume info vm1')).to.match(/^client +host\\u001b.*1\nsince .*\nlast seen +\ds ago\n$/m)
    expect(await fails(`volume export vm1 ${dir}/out`, 'export a snapshot')).to.include('\\u009b')
    expect(await fails('volume rm vm1', '--force')).to.include('\\u009b')
    await ok('volume snapshot vm1 now')
    expect(await exported('vm1@now')).to.deep.equal(Buffer.alloc(4096, 7))
    await ok('volume rm vm1 --force')
    await volume.close()
  })

  it('finds the size of a device by reading', async () => {
    for (const sectors of [0, 1, 2, 3, 1024, 1025, 4099]) {
      writeFileSync(join(dir, 'device'), Buffer.alloc(sectors * 512))
      expect(await deviceSize(join(dir, 'device'))).to.equal(sectors * 512)
    }
  })

  it('completes subcommands, files and write concerns', async () => {
    expect(await ok('__complete volume sn')).to.match(/^words\nsnapshot\t/)
    for (const line of ['import ', 'export vm1 ']) expect(await ok(`__complete volume ${line}`)).to.equal('files\n')
    expect(await ok('__complete volume create vm1 --write q')).to.equal('words\nquorum\t\n')
  })

  it('accepts the reserved bucket in quotas, grants and policy checks', async () => {
    await ok('user add ann')
    await ok('grant ann write .volumes/vm1/')
    expect(await ok('policy check ann s3:PutObject .volumes/vm1/head')).to.match(/^allowed/)
    expect(await ok('policy check ann s3:PutObject .volumes/vm2/head')).to.match(/^denied/)
    expect(await json('quota set .volumes --bytes 1MiB')).to.include({ bucket: '.volumes', bytesMax: MiB })
    expect(await ok('quota ls')).to.match(/^\.volumes .* 1.0 MiB/m)
    writeFileSync(join(dir, 'in'), Buffer.alloc(2 * MiB, 1))
    await fails(`volume import ${dir}/in vm1`, 'quota')
    expect(await names()).to.deep.equal([])
    await ok('quota set .volumes --bytes none')
    await ok(`volume import ${dir}/in vm1`)
  })

  it('refuses the reserved bucket in object commands, and keeps a bucket named "volumes" apart', async () => {
    const before = await json('volume create vm1 --size 1GiB')
    writeFileSync(join(dir, 'head'), 'mine')
    const lines = (bucket: string): string[] => [
      `mb ${bucket}`,
      `put ${dir}/head ${bucket}/vm1/head`,
      `cp ${bucket}/vm1/head ${bucket}/vm1/copy`,
      `mv ${bucket}/vm1/copy ${bucket}/vm1/fence`,
      `sync ${dir} ${bucket}/vm1 --delete --yes`,
      `rm ${bucket}/vm1/head`,
      `rb ${bucket}`,
    ]
    for (const line of [...lines('.volumes'), 'rm -r .volumes/vm1', `sync .volumes ${dir}`]) {
      await fails(line, 'bucket name ".volumes" is reserved: use `holdfast volume`')
    }
    for (const line of lines('volumes')) expect((await run(line)).code, line).to.equal(0)
    expect(await json('volume ls')).to.deep.equal([before])
  })
})
