/** A restore on a machine with old backups, and the move to the newer ones (docs/RULES.md, history rules 4 and 10). */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { freePort, runCli, spawnCli } from '../support/processes.ts'
import { contentOf, testMachines } from '../support/server/machines.ts'
import {
  advisedWords,
  leaveOneBehind,
  loseMeta,
  newerHistory,
  succeeds,
  untilMembers,
  untilStored,
} from '../support/server/restore.ts'

describe('holdfast server after a restore on a machine that was off', () => {
  const machine = testMachines()
  let output = ''

  it('names the newer backups, and moves the running cluster to them with one command', async () => {
    const [a, b, c] = [machine('a'), machine('b'), machine('c')]
    const keys = await leaveOneBehind(a, b, c)
    loseMeta(a, b, c)
    expect((await succeeds(c.spawn(['--restore']).ended)).stderr).to.include('may have newer metadata: a, b')
    await Promise.all([a, b, c].map((one) => one.start()))
    await untilMembers(c, 3)
    expect((await c.s3('GET', `/photos/${keys.at(-1)}`)).status).to.equal(404)
    expect((await c.s3('PUT', '/photos/meanwhile-0', contentOf('meanwhile-0'))).status).to.equal(200)
    output = (await succeeds(runCli((await newerHistory(c)).words))).stdout
    for (const one of [a, b, c]) {
      await untilStored(one, keys)
      expect(existsSync(join(one.dir, 'meta.before-restore')), one.name).to.equal(true)
    }
  })

  it('exports the objects of the history that was left', async () => {
    const listen = ['--listen', `127.0.0.1:${await freePort()}`]
    const { stdout } = await succeeds(runCli([...advisedWords(output, '--copy'), ...listen]))
    const filled = stdout.replace('BUCKET ./FOLDER', `photos ${machine.path('export')}`)
    const [start, list, sync] = filled.match(/(?<=^ {2}holdfast ).*/gm)!.map((line) => line.split(' '))
    const copy = spawnCli(start!)
    try {
      expect((await succeeds(runCli(list!))).stdout).to.include('photos')
      await succeeds(runCli(sync!))
      expect(readFileSync(machine.path('export/meanwhile-0')).equals(contentOf('meanwhile-0'))).to.equal(true)
    } finally {
      copy.child.kill('SIGTERM')
      await copy.ended
    }
  })
})
