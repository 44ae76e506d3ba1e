/** The fault injectors: which clusters they take, how containers are found, and which docker commands are run. */

import { chmod, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { expect } from 'chai'
import { composeCluster, upCluster } from '../../../src/main/drill/fault-injectors.ts'
import { writeClusterFile } from '../../../src/main/local/cluster-file.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('faults on the directory of a server', () => {
  const path = temporaryDirectory()

  it('need --fault-command', () => {
    writeClusterFile(path(), { clusterId: 'c', machine: 'a', pid: process.pid, meta: [], storage: [] })
    expect(() => upCluster(path())).to.throw(/belongs to "holdfast server": give --fault-command/)
  })
})

describe('faults on Docker Compose', () => {
  const path = process.env['PATH']
  let directory: string

  /** Puts a fake program first on the PATH. It records its arguments. */
  async function install(name: string, cases: string): Promise<void> {
    const script = `#!/bin/sh\necho "${name} $*" >> ${directory}/asked\ncase "$*" in\n${cases}\nesac\n`
    await writeFile(join(directory, name), script)
    await chmod(join(directory, name), 0o755)
  }

  const asked = async (): Promise<string[]> => (await readFile(join(directory, 'asked'), 'utf8')).trim().split('\n')

  const failureOf = async (promise: Promise<unknown>): Promise<string> =>
    promise.then(
      () => 'done',
      (error: Error) => error.message,
    )

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-docker-'))
    const text = await readFile('docker-compose.yml', 'utf8')
    const containers: unknown[] = [{ Id: 'c-grafana', Config: { Cmd: null, Env: null } }]
    for (const [, name = '', command = ''] of text.matchAll(/^ {2}(\w+):\n {4}<<: \*\w+\n {4}command: (\[.*\])$/gm)) {
      containers.push({
        Id: `c-${name}`,
        Config: { Cmd: JSON.parse(command) as unknown, Env: ['HOLDFAST_META=m1:7401', 'HOLDFAST_STOP_GRACE=5s'] },
      })
    }
    await writeFile(join(directory, 'containers.json'), JSON.stringify(containers))
    await install(
      'docker',
      `inspect*) cat ${directory}/containers.json ;;
*c-s4) echo "No such container: c-s4" >&2; exit 1 ;;
compose*ps*) echo c-m1 ;;
compose*) [ ! -e ${directory}/docker-compose ] || exit 1 ;;`,
    )
    process.env['PATH'] = `${directory}${delimiter}${path}`
  })

  afterEach(async () => {
    process.env['PATH'] = path
    await rm(directory, { recursive: true, force: true })
  })

  it('find the published addresses of the meta nodes, and kill, pause and resume containers by node name', async () => {
    const { meta, settings, hands } = await composeCluster('docker-compose.yml')
    expect(settings).to.deep.equal(['HOLDFAST_STOP_GRACE=5s'])
    expect(meta).to.deep.equal(['127.0.0.1:7401', '127.0.0.1:7402', '127.0.0.1:7403'])
    expect([...hands.abilities]).to.have.members(['kill', 'stop', 'start', 'pause', 'resume'])
    await hands.act('kill', ['m1'])
    await hands.act('pause', ['s2'])
    await hands.act('resume', ['s2'])
    const words = await asked()
    expect(words).to.include(`docker compose --file ${resolve('docker-compose.yml')} ps --quiet`)
    expect(words.slice(-3)).to.deep.equal(['docker kill c-m1', 'docker pause c-s2', 'docker unpause c-s2'])
  })

  it('use docker-compose where docker has no such plugin', async () => {
    await install('docker-compose', '*ps*) echo c-m1 ;;')
    const { meta } = await composeCluster('docker-compose.yml')
    expect(meta).to.have.length(3)
    expect(await asked()).to.include(`docker-compose --file ${resolve('docker-compose.yml')} ps --quiet`)
  })

  it('report in one line what is missing: docker, an engine, compose, or a cluster', async () => {
    await install('docker-compose', '')
    expect(await failureOf(composeCluster('docker-compose.yml'))).to.equal(
      'no container of docker-compose.yml runs "meta" with --id and --advertise: start it with "docker-compose --file docker-compose.yml up --detach"',
    )
    await install('docker-compose', '*) exit 1 ;;')
    expect(await failureOf(composeCluster('docker-compose.yml'))).to.match(
      /^neither "docker compose" nor "docker-compose"/,
    )
    await install('docker', '*) echo "Cannot connect to the Docker daemon" >&2; exit 1 ;;')
    expect(await failureOf(composeCluster('docker-compose.yml'))).to.match(/: Cannot connect to the Docker daemon$/)
    process.env['PATH'] = join(directory, 'nothing')
    expect(await failureOf(composeCluster('docker-compose.yml'))).to.match(/^docker ps --quiet: it is not installed$/)
  })

  it('report a docker failure in one line', async () => {
    const { hands } = await composeCluster('docker-compose.yml')
    expect(await failureOf(hands.act('kill', ['s4']))).to.equal('docker kill c-s4: No such container: c-s4')
  })
})
