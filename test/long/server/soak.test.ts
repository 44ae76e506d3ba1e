/** A short `npm run soak`. It is too short to judge growth. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { familyOf } from '../../../bench/lib/usage.ts'
import type { Result } from '../../soak/run.ts'
import { soakNeeds } from '../../soak/sites.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { isAlive } from '../../support/server/machines.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const main = join(import.meta.dirname, '../../soak/main.js')

requires(...soakNeeds()).describe('long: the soak command', () => {
  const path = temporaryDirectory()

  /** Resolves when the load runs. */
  async function start(flags: string): Promise<{ pids: number[]; ended: Promise<[unknown, string]> }> {
    let text = ''
    const child = spawn(process.execPath, [main, ...flags.split(' ')], { env: { ...process.env, TMPDIR: path() } })
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (piece: Buffer) => (text += piece.toString()))
    const ended = once(child, 'close').then(([code]): [unknown, string] => [code, text])
    await until('the load starts', () => text.includes('the load starts') || child.exitCode !== null, 300_000)
    return { pids: familyOf(child.pid!), ended }
  }

  it('passes under faults, and leaves only its samples', async () => {
    const faults = ['corrupt-blocks', 'kill-machine', 'kill-nbd', 'replace-disk', 'roll']
    const { pids, ended } = await start(`--minutes 2.5 --seed 1 --fault-every 3 --faults ${faults.join()}`)
    const [code, output] = await ended
    expect(code, output).to.equal(0)
    expect(pids.filter(isAlive)).to.eql([])
    const files = readdirSync(path()).filter((name) => name.startsWith('holdfast-soak-'))
    expect(files).to.have.length(1)
    const result = JSON.parse(readFileSync(path(files[0]!), 'utf8')) as Result
    expect(result.faults.length).to.be.at.least(2)
    expect(result.counts).to.include.keys('puts', 'gets', 'deletes', 'volume trims', 'snapshots', 'expiries')
    expect(result.counts).to.include.keys('rewinds', 'restores from the journal', 'restores from the archive')
    const subjects = result.series.map(({ subject }) => subject)
    expect(subjects).to.include.members([
      'server',
      'meta',
      'storage',
      's3',
      'replicator',
      'archiver',
      'nbd',
      'the cluster',
    ])
    const probed = result.series.filter(({ resource }) => resource === 'live heap MiB').map(({ subject }) => subject)
    expect(probed).to.include.members(['server', 'meta', 'storage', 's3'])
  })

  it('leaves no process and no file after Ctrl-C', async () => {
    const { pids, ended } = await start('--minutes 1')
    process.kill(pids[0]!, 'SIGINT')
    const [code, output] = await ended
    expect(code, output).to.equal(130)
    expect(pids.length).to.be.above(20)
    expect(pids.filter(isAlive)).to.eql([])
    expect(existsSync(/logs in (.*)/.exec(output)![1]!)).to.equal(false)
  })
})
