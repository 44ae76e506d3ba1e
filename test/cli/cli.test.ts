/** The CLI against an in-memory cluster: output, exit codes, files and directory trees. */

import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { showBytes, showSeconds, table } from '../../src/cli/format.ts'
import { openSource, writeTarget } from '../../src/cli/data/local/files.ts'
import { Progress } from '../../src/cli/progress.ts'
import { isStoreError, StoreError } from '../../src/model/errors.ts'
import type { ClusterStatus } from '../../src/sdk/api/admin-types.ts'
import { createFakeCluster, type FakeCluster } from '../sdk/fakes/cluster.ts'
import { runOnFake, type Said } from '../support/command-line.ts'
import { requires } from '../support/requires.ts'
import { turn } from '../support/turns.ts'

describe('command line', () => {
  let cluster: FakeCluster
  let dir: string
  let interrupt: ((exitCode: number) => void) | undefined

  beforeEach(async () => {
    cluster = await createFakeCluster(4)
    dir = mkdtempSync(join(tmpdir(), 'holdfast-cli-'))
  })

  afterEach(() => rmSync(dir, { recursive: true, force: true }))

  function run(...args: string[]): Promise<Said> {
    const stdin = (async function* () {
      yield Buffer.from('from stdin')
    })()
    const onInterrupt = (handler: (exitCode: number) => void) => {
      interrupt = handler
      return () => undefined
    }
    return runOnFake(cluster, args, { stdin, onInterrupt })
  }

  it('puts and gets a file, and prints one JSON document with the documented fields', async () => {
    const source = join(dir, 'source')
    const bytes = randomBytes(5_000_000)
    writeFileSync(source, bytes)
    const put = await run('put', source, 'photos/cat', '--json')
    expect(put.code, put.err).to.equal(0)
    expect(Object.keys(JSON.parse(put.out) as object)).to.deep.equal([
      'bucket',
      'key',
      'size',
      'etag',
      'version',
      'chunks',
      'durable',
    ])
    const target = join(dir, 'target')
    expect((await run('get', 'photos/cat', target)).code).to.equal(0)
    expect(Buffer.compare(readFileSync(target), bytes)).to.equal(0)
    expect((await run('get', 'photos/cat', '-', '--range', '0-3')).out).to.equal(bytes.subarray(0, 4).toString())
  })

  it('copies by reference and reports no durable replicas for the copy', async () => {
    await run('put', '-', 'photos/in')
    const { code, out, err } = await run('cp', 'photos/in', 'photos/out', '--json')
    expect(code, err).to.equal(0)
    expect(JSON.parse(out)).to.deep.include({ key: 'out', size: 10, chunks: 1 })
    expect(JSON.parse(out)).not.to.have.property('durable')
  })

  it('reads stdin and writes stdout', async () => {
    expect((await run('put', '-', 'photos/in')).code).to.equal(0)
    expect((await run('get', 'photos/in', '-')).out).to.equal('from stdin')
  })

  it('exits with 2, one line and a suggestion on a usage error', async () => {
    const cases: [string[], string][] = [
      [['putt'], 'did you mean put?): see "holdfast --help"'],
      [['put'], 'see "holdfast put --help"'],
      [['node', 'drian', 's1'], 'did you mean drain?): see "holdfast node --help"'],
      [['repair', 'pause', '--fro', '1h'], 'see "holdfast repair pause --help"'],
      [['ls', '--jsn'], 'did you mean --json?'],
      [['put', 'x'], "missing required argument 'target'"],
      [['mb', 'photos', 'a-secret'], 'but got 2: see "holdfast mb --help"'],
      [['put', 'x', 'photos'], 'names no object'],
      [['put', 'x', 'photos/y', '--write', 'most'], '--write'],
      [['put', 'x', 'photos/y', '--replicas', '9'], '--replicas'],
      [['get', 'photos/y', 'z', '--range', '5-2'], '--range'],
      [['rm', '-r', 'photos/y', '--if-match', '7'], '--if-match'],
      [['ls', '--timeout', 'soon'], 'is not a time'],
      [['ls', '--timeout', '30d'], 'is out of range: use 1ms to 24d'],
      [['repair', 'pause', '--for', '48h'], 'is out of range: use 1ms to 1d'],
      [['node', 'maintenance', 's1', '--for', '200h'], 'is out of range: use 1ms to 7d'],
      [['bench', 'put', '--parallel', '0'], '--parallel'],
      [['bench', 'put', '--size', '0'], '--size'],
      [['bench', 'put', '--size', '10GiB'], 'use 1 to 1.0 GiB'],
      [['bench', 'get', '--time', 'long'], '--time'],
      [['bench', 'put', '--size', '4MiB,'], '--size'],
      [['bench', 'meta', '--parallel', '2000'], '--parallel'],
      [['put', 'x', 'PHOTOS/y'], 'bucket name'],
      [['put', 'x', 'photos/a//b'], 'empty path segment'],
      [['put', 'x', 'photos/a/../b'], '".."'],
    ]
    for (const [args, expected] of cases) {
      const { code, err, out } = await run(...args)
      expect(code, args.join(' ')).to.equal(2)
      expect(err, args.join(' ')).to.include(expected)
      expect(err.trimEnd().split('\n'), args.join(' ')).to.have.lengthOf(1)
      expect(err).to.match(/^holdfast: /)
      expect(out).to.equal('')
    }
  })

  it('gives advice when a name is a prefix of other objects', async () => {
    await run('mb', 'photos')
    await run('put', '-', 'photos/cats/tom.jpg')
    const cases: [string[], string][] = [
      [['get', 'photos/cats', '-'], 'use get -r'],
      [['rm', 'photos/cats'], 'use rm -r'],
      [['stat', 'photos/cats'], 'use ls'],
    ]
    for (const [args, advice] of cases) {
      const { code, err } = await run(...args)
      expect(code, args.join(' ')).to.equal(3)
      expect(err).to.equal(`holdfast: "photos/cats" is not an object, but a prefix of other objects: ${advice}\n`)
    }
    expect((await run('get', 'photos/cat', '-')).err).to.not.include('prefix')
  })

  it('exits with 2 on help for an unknown command', async () => {
    const cases: [string[], string][] = [
      [['chunk', 'whose', '--help'], '"chunk whose"'],
      [['node', 'shwo', '-h'], '"node shwo"'],
      [['witness', '--help'], '"witness"'],
      [['--help', 'witness'], '"witness"'],
      [['help', 'putt'], '(did you mean put?)'],
    ]
    for (const [args, expected] of cases) {
      const { code, err, out } = await run(...args)
      expect(code, args.join(' ')).to.equal(2)
      expect(err).to.match(/^holdfast: unknown command .*\n$/)
      expect(err).to.include(expected)
      expect(out).to.equal('')
    }
    for (const args of [['--help'], ['help'], ['help', 'put'], ['chunk', '--help'], ['chunk', 'put', '--help']]) {
      const { code, out } = await run(...args)
      expect(code, args.join(' ')).to.equal(0)
      expect(out).to.include('Usage: holdfast')
    }
  })

  it('shows one screen, verdict first, and exits with 5 when there is no meta leader', async () => {
    cluster.meta.before = () => new StoreError('NOT_LEADER', 'no leader is known')
    const shown = await run('status', '--timeout', '500ms')
    expect(shown.code, shown.err).to.equal(5)
    expect(shown.out).to.match(
      /^no quorum: 1 of 1 meta node answer but there is no leader: they elect one within seconds/,
    )
    expect(shown.out).to.match(/meta:7400 +yes/)
    const { code, out } = await run('status', '--json', '--timeout', '500ms')
    expect(code).to.equal(5)
    const status = JSON.parse(out) as ClusterStatus
    expect(status.verdict).to.equal('no quorum')
    expect(status.codes.map((one) => [one.code, one.severity])).to.deep.equal([['NO_QUORUM', 'critical']])
    expect(status.meta).to.deep.equal([
      {
        id: 'meta:7400',
        address: 'meta:7400',
        role: 'follower',
        reachable: true,
        term: 0,
        applied: 0,
        versionMax: 0,
        lowSpace: false,
      },
    ])
    expect(status.chunks).to.include({ total: 0, full: 0, degraded: 0, lastCopy: 0, lost: 0 })
    expect(status).to.deep.include({ canLose: 0, nodes: [], scrub: null, incidents: [] })
  })

  it('shows hung or stopped meta nodes as unreachable', async () => {
    cluster.meta.before = () => 'hang'
    const silent = await run('status', '--json', '--timeout', '300ms')
    expect(silent.code).to.equal(5)
    expect((JSON.parse(silent.out) as ClusterStatus).meta.map((node) => node.reachable)).to.deep.equal([false])
    cluster.meta.before = () => 'break'
    const gone = await run('status', '--timeout', '300ms')
    expect(gone.code).to.equal(5)
    expect(gone.out).to.match(/^no answer: no meta node answered within [\d.]+ s[^]*meta:7400 +NO/)
  })

  it('still shows the meta nodes when a stall of the host has used up --timeout', async () => {
    cluster.meta.before = () => {
      cluster.meta.before = () => 'hang'
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 120)
      return 'hang'
    }
    const { code, out, err } = await run('status', '--json', '--timeout', '100ms')
    expect([code, err]).to.deep.equal([5, ''])
    expect((JSON.parse(out) as ClusterStatus).meta.map((node) => node.reachable)).to.deep.equal([false])
  })

  it('exits with 3 for not found, 4 for a conflict, 5 for a timeout, 6 for lost data', async () => {
    expect((await run('get', 'photos/none', join(dir, 'x'))).code).to.equal(3)
    await run('put', '-', 'photos/in')
    expect((await run('put', '-', 'photos/in', '--if-absent')).code).to.equal(4)
    for (const node of cluster.storage) node.chunks.clear()
    const lost = await run('get', 'photos/in', join(dir, 'x'))
    expect(lost.code).to.equal(6)
    expect(readdirSync(dir)).to.deep.equal([])
    cluster.meta.before = () => 'hang'
    expect((await run('stat', 'photos/in', '--timeout', '20ms')).code).to.equal(5)
  })

  it('shows the cause chain with --verbose only', async () => {
    cluster.meta.before = () => new StoreError('NOT_LEADER', 'no leader is known')
    expect((await run('stat', 'photos/x')).err).not.to.include('caused by')
    expect((await run('stat', 'photos/x', '--verbose')).err).to.include('caused by: no leader is known [NOT_LEADER]')
  })

  it('commits nothing, releases the lease and exits with 130 on Ctrl-C during put', async () => {
    for (const node of cluster.storage) node.onPut = () => 'hang'
    const putting = run('put', '-', 'photos/in')
    while (cluster.storage.every((node) => node.inFlightPeak === 0)) await turn()
    interrupt?.(130)
    const { code, err } = await putting
    expect(code).to.equal(130)
    expect(err).to.equal('')
    expect(cluster.meta.objects.size).to.equal(0)
    expect(cluster.meta.releasedLeases).to.have.lengthOf(1)
  })

  it('refuses a source that shrinks, grows or vanishes, and stores nothing', async () => {
    const source = join(dir, 'source')
    const changes: [string, () => void][] = [
      ['shrank', () => truncateSync(source, 10)],
      ['grew', () => writeFileSync(source, 'more', { flag: 'a' })],
      ['vanished', () => rmSync(source)],
    ]
    for (const [how, change] of changes) {
      writeFileSync(source, randomBytes(6_000_000))
      let changed = false
      cluster.meta.before = (request) => {
        if (request.place && !changed) {
          changed = true
          change()
        }
        return undefined
      }
      const { code, err } = await run('put', source, 'photos/cat')
      expect(code, how).to.equal(1)
      expect(err).to.include(how)
      expect(cluster.meta.objects.size).to.equal(0)
    }
  })

  it('removes the temporary file and reports NO_SPACE when the disk is full', async () => {
    async function* pieces(): AsyncGenerator<Uint8Array> {
      yield Buffer.from('half')
      throw Object.assign(new Error('write'), { code: 'ENOSPC' })
    }
    let failure: unknown
    await writeTarget(join(dir, 'x'), pieces()).catch((error: unknown) => {
      failure = error
    })
    expect(isStoreError(failure) && failure.code).to.equal('NO_SPACE')
    expect(readdirSync(dir)).to.deep.equal([])
  })

  requires({ '/proc': existsSync('/proc/version') }).it(
    'stores all of a file that reports size 0, like those in /proc',
    async () => {
      const put = await run('put', '/proc/version', 'photos/version')
      expect(put.code, put.err).to.equal(0)
      expect((await run('get', 'photos/version', '-')).out).to.equal(readFileSync('/proc/version', 'utf8'))
    },
  )

  it('waits for the writer of a pipe, and can be cancelled without one', async () => {
    const path = join(dir, 'pipe')
    execFileSync('mkfifo', [path])
    const idle = await openSource(path)
    const nothing = idle.body().fill(new Uint8Array(10))
    nothing.catch(() => undefined)
    await idle.close()
    const putting = run('put', path, 'photos/piped')
    const bytes = randomBytes(200_000)
    await writeFile(path, bytes)
    const { code, err } = await putting
    expect(code, err).to.equal(0)
    await run('get', 'photos/piped', join(dir, 'out'))
    expect(readFileSync(join(dir, 'out')).equals(bytes)).to.equal(true)
  })

  it('writes to a pipe once it has a reader, and can be cancelled before and after that', async () => {
    const path = join(dir, 'pipe')
    execFileSync('mkfifo', [path])
    const bytes = randomBytes(1_000_000)
    writeFileSync(join(dir, 'in'), bytes)
    await run('put', join(dir, 'in'), 'photos/piped')
    const [{ code, err }, read] = await Promise.all([run('get', 'photos/piped', path), readFile(path)])
    expect(code, err).to.equal(0)
    expect(read.equals(bytes)).to.equal(true)

    expect((await run('get', 'photos/piped', path, '--timeout', '200ms')).err).to.include('not done within --timeout')

    const reader = await openSource(path)
    const stuck = run('get', 'photos/piped', path)
    expect(await reader.body().fill(new Uint8Array(10))).to.equal(10)
    interrupt?.(130)
    expect((await stuck).code).to.equal(130)
    await reader.close()
  })

  it('reads a source again from its start', async () => {
    writeFileSync(join(dir, 'x'), 'abc')
    const source = await openSource(join(dir, 'x'))
    for (let i = 0; i < 2; i++) {
      const into = Buffer.alloc(10)
      expect(await source.body().fill(into)).to.equal(3)
    }
    await source.close()
  })

  describe('trees', () => {
    function tree(): string {
      const root = join(dir, 'tree')
      mkdirSync(join(root, 'a', 'b'), { recursive: true })
      writeFileSync(join(root, 'a', 'b', 'ünï code'), 'one')
      writeFileSync(join(root, 'empty'), '')
      return root
    }

    it('stores every file of a directory under the prefix', async () => {
      const { code, err, out } = await run('put', '-r', tree(), 'photos/t', '--json')
      expect(code, err).to.equal(0)
      expect([...cluster.meta.objects.keys()].sort()).to.deep.equal(['photos/t/a/b/ünï code', 'photos/t/empty'])
      expect(JSON.parse(out)).to.deep.include({ files: 2, bytes: 3 })
    })

    it('reads the remaining objects of a prefix when one is removed meanwhile', async () => {
      expect((await run('put', '-r', tree(), 'photos/all')).code).to.equal(0)
      const [first, ...others] = [...cluster.meta.objects.keys()].sort()
      cluster.meta.before = ({ openObject }) => {
        if (openObject) cluster.meta.objects.delete(first ?? '')
        return undefined
      }
      const out = join(dir, 'out')
      const got = await run('get', '-r', 'photos/all', out, '--json')
      expect(got.code, got.err).to.equal(0)
      expect(JSON.parse(got.out)).to.deep.include({ files: others.length })
    })

    it('empties a whole bucket only with confirmation, since an unset shell variable can name one', async () => {
      await run('put', '-r', tree(), 'photos/t')
      const objects = async (): Promise<number> =>
        JSON.parse((await run('ls', 'photos', '--recursive', '--json')).out).length
      const before = await objects()
      expect(before).to.be.above(0)
      for (const target of ['photos', 'photos/']) {
        const { code, err } = await run('rm', '-r', target)
        expect([code, err]).to.deep.equal([
          4,
          'holdfast: not done: this is everything in bucket photos: name a prefix, or give --yes\n',
        ])
      }
      expect(await objects()).to.equal(before)
      expect((await run('rm', '-r', 'photos/', '--yes')).code).to.equal(0)
      expect(await objects()).to.equal(0)
    })

    it('reports a file whose name is not a valid key, and stores the rest of the tree', async () => {
      const root = tree()
      writeFileSync(Buffer.concat([Buffer.from(`${root}/`), Buffer.from([0xff, 0xfe])]), 'x')
      const { code, err } = await run('put', '-r', root, 'photos/t')
      expect(code).to.equal(2)
      expect(err).to.include('tree/\\xff\\xfe" is not UTF-8')
      expect(cluster.meta.objects.size).to.equal(2)
    })

    it('writes nothing outside its directory, even through a link', async () => {
      await run('put', '-', 'photos/t/link/file')
      const target = join(dir, 'target')
      const outside = join(dir, 'outside')
      mkdirSync(target)
      mkdirSync(outside)
      symlinkSync(outside, join(target, 'link'))
      const { code, err } = await run('get', '-r', 'photos/t', target)
      expect(code).to.equal(1)
      expect(err).to.include('is a link')
      expect(readdirSync(outside)).to.deep.equal([])
      rmSync(join(target, 'link'))
      expect((await run('get', '-r', 'photos/t', target)).code).to.equal(0)
      expect(existsSync(join(target, 'link', 'file'))).to.equal(true)
    })
  })

  it('exits with 3 for an empty prefix', async () => {
    const { code } = await run('get', '-r', 'photos/none', join(dir, 'x'))
    expect(code).to.equal(3)
  })
})

describe('format', () => {
  it('shows sizes and times with units', () => {
    expect(showBytes(0)).to.equal('0 B')
    expect(showBytes(1536)).to.equal('1.5 KiB')
    expect(showBytes(5 * 1024 ** 3)).to.equal('5.0 GiB')
    expect(showSeconds(185)).to.equal('3m 05s')
  })

  it('aligns columns', () => {
    expect(
      table(
        ['A', 'N'],
        [
          ['x', '10'],
          ['long', '9'],
        ],
        ['N'],
      ),
    ).to.equal('A      N\nx     10\nlong   9')
  })

  it('draws progress only on a terminal and only after a second', () => {
    let written = ''
    let nowMs = 0
    const write = (text: string): void => {
      written += text
    }
    const piped = new Progress({ write }, 'put', 100, () => nowMs)
    const shown = new Progress({ write, isTTY: true }, 'put', 100, () => nowMs)
    shown.add(10)
    nowMs = 2000
    piped.add(50)
    expect(written).to.equal('')
    shown.add(40)
    expect(written).to.include('50%')
  })

  it('draws 80 columns on a terminal that reports none', () => {
    let written = ''
    let nowMs = 0
    const write = (text: string): void => {
      written += text
    }
    const progress = new Progress({ write, isTTY: true, columns: 0 }, 'put '.repeat(40), 100, () => nowMs)
    nowMs = 2000
    progress.add(50)
    expect(written).to.equal(`\r\x1b[2K${'put '.repeat(40).slice(0, 79)}`)
  })
})
