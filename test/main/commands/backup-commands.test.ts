/** Which files `holdfast backup` overwrites. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { addBackupCommands } from '../../../src/main/commands/backup-commands.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'

const backup = Buffer.from('HFBACKUP and what follows')
const summary = { clusterId: 'c', incarnation: 1, version: 2, index: 5, createdMs: 1, node: 'm1', members: [] }

describe('holdfast backup', () => {
  let dir = ''
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-backup-'))
  })
  afterEach(() => rmSync(dir, { recursive: true, force: true }))

  function run(...args: string[]): Promise<Said> {
    const pieces = async function* () {
      yield backup
    }
    const admin = {
      backup: async (take: (bytes: AsyncIterable<Uint8Array>) => Promise<void>) => {
        await take(pieces())
        return { ...summary, objects: 0, bytes: 0, chunks: 0, fileBytes: backup.length }
      },
    }
    const connect = async () => ({ admin, close: async () => undefined }) as unknown as Store
    return runHoldfast(args, { connect }, addBackupCommands)
  }

  it('makes a file, and replaces an older backup and an empty file', async () => {
    const file = join(dir, 'meta.hfb')
    for (const before of [undefined, 'HFBACKUP of yesterday', '']) {
      if (before !== undefined) writeFileSync(file, before)
      const { code, err } = await run('backup', file)
      expect(code, err).to.equal(0)
      expect(readFileSync(file)).to.deep.equal(backup)
    }
  })

  it('overwrites any other file only with --overwrite', async () => {
    const file = join(dir, 'thesis.txt')
    writeFileSync(file, 'years of work')
    const { code, err } = await run('backup', file)
    expect([code, readFileSync(file, 'utf8')]).to.deep.equal([4, 'years of work'])
    expect(err).to.match(/thesis.txt.* exists and is not a backup: name another file, or give --overwrite/)
    expect((await run('backup', file, '--overwrite')).code).to.equal(0)
    expect(readFileSync(file)).to.deep.equal(backup)
  })
})
