/** A node paused by a drill is resumed when the drill is killed, and is left alone once it was resumed. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { writeClusterFile } from '../../../src/main/local/cluster-file.ts'
import { upCluster } from '../../../src/main/drill/fault-injectors.ts'
import { until } from '../../support/processes.ts'

const hands = resolve(import.meta.dirname, '../../../src/main/drill/fault-injectors.js')

describe('nodes that a drill has paused', () => {
  let directory: string
  let node: ChildProcess

  const isStopped = async (): Promise<boolean> =>
    (await readFile(`/proc/${node.pid}/stat`, 'latin1')).split(') ')[1]?.startsWith('T') === true

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-pauses-'))
    node = spawn('sleep', ['600'], { stdio: 'ignore' })
    const storage = [{ id: 's1', address: '127.0.0.1:1', pid: node.pid ?? 0, zone: 'a', disks: [] }]
    writeClusterFile(directory, { clusterId: 'c', pid: process.pid, meta: [], storage })
  })

  afterEach(async () => {
    node.kill('SIGKILL')
    await rm(directory, { recursive: true, force: true })
  })

  it('are resumed when the drill is killed', async () => {
    const script = `const { upCluster } = await import(${JSON.stringify(hands)})
      await upCluster(${JSON.stringify(directory)}).hands.act('pause', ['s1'])
      setInterval(() => undefined, 1000)`
    const drill = spawn(process.execPath, ['--input-type=module', '--eval', script], { stdio: 'inherit' })
    try {
      await until('it is paused', isStopped)
    } finally {
      drill.kill('SIGKILL')
    }
    await once(drill, 'exit')
    await until('it goes on', async () => !(await isStopped()))
  })

  it('are resumed by the drill otherwise', async () => {
    const own = upCluster(directory).hands
    await own.act('pause', ['s1'])
    await until('it is paused', isStopped)
    await own.act('resume', ['s1'])
    await until('it goes on', async () => !(await isStopped()))
  })
})
