/** The real driver of a directory, with a named pipe as a file that never answers. */

import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { childDirectories } from '../../../src/drivers/archive/directory/directories.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { codeOf, failureOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { childrenOf } from '../../support/server/machines.ts'

const range = { offset: 0, length: 10 }

describe('the processes that use the directory of an archive', () => {
  const patient = childDirectories()
  let root: string
  let ended: AbortController
  let others: number[]
  const children = (): number[] => childrenOf(process.pid).filter((pid) => !others.includes(pid))

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'holdfast-directory-'))
    ended = new AbortController()
    others = childrenOf(process.pid)
  })
  afterEach(async () => {
    ended.abort(new StoreError('CANCELLED', 'the test has ended'))
    await until('they have ended', () => children().length === 0)
    rmSync(root, { recursive: true })
  })

  it('archive rule 18: calls that hang take no thread of this process, and end with the signal', async () => {
    execFileSync('mkfifo', [join(root, 'pipe')])
    const directory = await patient.open(root, ended.signal)
    const reads = Array.from({ length: 200 }, () => codeOf(directory.read('pipe', range, false)))
    await readFile(import.meta.filename)
    ended.abort(new StoreError('CANCELLED', 'the server stops'))
    expect(new Set(await Promise.all(reads))).to.eql(new Set(['CANCELLED']))
  })

  it('archive rule 18: a call that hangs fails after its limit', async function () {
    this.timeout(30_000)
    execFileSync('mkfifo', [join(root, 'pipe')])
    const directory = await childDirectories({ openMs: 60_000, callMs: 100 }).open(root, ended.signal)
    expect((await failureOf(directory.read('pipe', range, false))).message).to.include('has not answered')
    expect(await codeOf(childDirectories({ openMs: 100, callMs: 100 }).peek(root, 'pipe'))).to.equal('UNAVAILABLE')
  })

  it('archive rule 14: keeps to the directory that it has opened, and lets every user read its files', async () => {
    const [path, moved] = [join(root, 'mount'), join(root, 'moved')]
    mkdirSync(path)
    const umask = process.umask(0o077)
    const directory = await patient.open(path, ended.signal).finally(() => process.umask(umask))
    renameSync(path, moved)
    mkdirSync(path)
    await directory.write('packs/a', [Buffer.from('content')])
    expect([readdirSync(path), readFileSync(join(moved, 'packs/a'), 'utf8')]).to.eql([[], 'content'])
    expect(['packs', 'packs/a'].map((name) => statSync(join(moved, name)).mode & 0o777)).to.eql([0o755, 0o644])
  })

  it('names a missing path and a file', async () => {
    writeFileSync(join(root, 'file'), 'text')
    expect((await failureOf(patient.open(join(root, 'none'), ended.signal))).message).to.include('does not exist')
    expect((await failureOf(patient.open(join(root, 'file'), ended.signal))).message).to.include('not a directory')
    expect([await patient.peek(root, 'file'), await codeOf(patient.peek(root, 'none'))]).to.eql(['text', 'NOT_FOUND'])
  })
})
