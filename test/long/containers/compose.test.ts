/**
 * Builds and runs docker-compose.yml: published ports, repair after failures, restarts, a drill and Prometheus. Without
 * a container engine, only the text of the file is checked.
 */

import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import type { DrillReport } from '../../../src/drills/types.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import { type ComposeCommand, ComposeProject, findCompose } from '../../support/compose-project.ts'
import { runCli, shell, spawnCli, until } from '../../support/processes.ts'
import { blocksOf } from '../../support/readme.ts'
import { requires } from '../../support/requires.ts'

const waitMs = 300_000

/** The README's three commands, as arguments of Compose. The test has no terminal. */
const [up = [], kill = [], status = []] = (blocksOf('README.md').find((code) => code.startsWith('docker')) ?? '')
  .split('\n')
  .map((line) => line.replace(' exec ', ' exec -T ').split(' ').slice(2))

describe('long: docker-compose.yml', () => {
  it('names three meta and four storage nodes in two zones, published on loopback only', async () => {
    const text = await readFile('docker-compose.yml', 'utf8')
    expect(text.match(/command: \["meta"/g)).to.have.length(3)
    expect(text.match(/command: \["storage"/g)).to.have.length(4)
    expect(new Set(text.match(/"z\d"/g))).to.have.property('size', 2)
    for (const line of text.match(/^ {6}- \d.*$/gm) ?? []) expect(line).to.match(/- 127\.0\.0\.1:(\d+):\1$/)
    expect(await readFile('deploy/Dockerfile', 'utf8')).to.match(/^USER 1000:1000$/m)
  })
})

const compose = await findCompose()
requires(typeof compose === 'string' ? { [compose]: false } : {}).describe(
  'long: the cluster of docker-compose.yml',
  () => {
    let project: ComposeProject
    let meta: string
    let file: string

    before(async () => {
      project = await ComposeProject.create(compose as ComposeCommand)
      meta = [7401, 7402, 7403].map((port) => project.at(port)).join(',')
      file = join(project.directory, 'file')
      await writeFile(file, randomBytes(10_000_000))
      await project.run(...up)
    })

    after(async () => {
      await project?.remove()
    })

    /** Runs a command on the cluster from this machine and gives its stdout. */
    async function cli(...args: string[]): Promise<string> {
      const { code, stdout, stderr } = await runCli([...args, '--meta', meta])
      expect(code, stderr).to.equal(0)
      return stdout
    }

    async function untilHealthy(): Promise<void> {
      const isHealthy = async (): Promise<boolean> => {
        const { verdict, nodes } = JSON.parse(await cli('status', '--json')) as ClusterStatus
        return verdict === 'healthy' && nodes.filter(({ health }) => health === 'up').length === 4
      }
      await until('all four storage nodes are up and nothing is short of copies', isHealthy, waitMs)
    }

    async function expectFile(): Promise<void> {
      const copy = `${file}.copy`
      await cli('get', 'compose/file', copy)
      expect((await readFile(copy)).equals(await readFile(file))).to.equal(true)
    }

    it('passes its container health checks, and works from the host and from a container', async () => {
      await untilHealthy()
      const health = async (): Promise<string[]> => await project.inspect('{{.State.Health.Status}}')
      await until('all checks are good', async () => (await health()).every((one) => one === 'healthy'), waitMs)
      await cli('mb', 'compose')
      await cli('put', file, 'compose/file', '--write', 'all')
      await expectFile()
      expect(await project.run('exec', '-T', 's1', 'holdfast', 'ls', 'compose')).to.match(/ file$/)
      expect(await (await fetch(`http://${project.at(7490)}/`)).text()).to.include('<title>Holdfast')
    })

    it('serves S3 only with a key that a user has added', async () => {
      const endpoint = `http://${project.at(7480)}`
      expect((await fetch(`${endpoint}/compose/file`)).status).to.equal(403)
      const key = JSON.parse(await cli('user', 'add', 'me', '--policy', 'readwrite', '--json')) as Credentials
      const env = {
        HOLDFAST_META: meta,
        HOLDFAST_ACCESS_KEY: key.accessKeyId,
        HOLDFAST_SECRET_KEY: key.secretAccessKey,
      }
      const { stdout } = await spawnCli(['share', 'compose/file', '--endpoint', endpoint], { env }).ended
      const bytes = Buffer.from(await (await fetch(stdout.trim())).arrayBuffer())
      expect(bytes.equals(await readFile(file))).to.equal(true)
    })

    it('re-replicates the chunks of a killed container, and restarts a container whose process died', async () => {
      await project.run(...kill)
      await until('s2 is missed', async () => (await project.run(...status)).includes('NODE_DOWN'), waitMs)
      await expectFile()
      await until(
        'all chunks have all copies without it',
        async () => {
          const { chunks } = JSON.parse(await cli('status', '--json')) as ClusterStatus
          return chunks.full === chunks.total
        },
        waitMs,
      )
      await project.run('start', 's2')
      // Kills every process except the engine's init and the shell itself.
      await project.run('exec', '-T', 's1', 'bash', '-c', 'kill -KILL -1')
      await until(
        's1 was started again',
        async () => (await project.inspect('{{.RestartCount}}')).includes('1'),
        waitMs,
      )
      await untilHealthy()
    })

    it('shuts down gracefully, and keeps its data across "down" and "up"', async () => {
      await project.run('stop')
      const exitCodes = await project.inspect('{{.Name}} {{.State.ExitCode}}')
      await project.run('down')
      await project.run('up', '--detach')
      await untilHealthy()
      await expectFile()
      expect(exitCodes.filter((line) => !line.endsWith(' 0'))).to.deep.equal([])
    })

    it('can be drilled', async () => {
      const wide = ['--response-time', '500', '--throughput', '90', '--error-rate', '100', '--cpu', '100']
      const words = ['drill', 'kill-meta-leader', '--compose', project.file, ...wide, '--measure', '2s', '--json']
      const drill = await spawnCli(words, { env: { COMPOSE_PROJECT_NAME: project.name } }).ended
      expect(drill.code, drill.stderr).to.equal(0)
      const { verified, timeline } = JSON.parse(drill.stdout) as DrillReport
      expect(verified.lost).to.deep.equal([])
      expect(timeline.map(({ name }) => name)).to.deep.equal(['T0', 'T1', 'T2', 'T3', 'T4'])
      await untilHealthy()
    })

    requires('prometheus').it('is watched by Prometheus, which finds every node and every alert', async () => {
      // The image wraps the local Prometheus binary, so no registry is needed. Flags and mounts come from the file.
      const dockerfile = `FROM ${project.name}-holdfast\nUSER 0\nCOPY prometheus /bin/\nENTRYPOINT ["/bin/prometheus"]\n`
      await writeFile(join(project.directory, 'Dockerfile'), dockerfile)
      const script = 'cp "$(command -v prometheus)" "$2" && docker build --tag "$3" "$2"'
      const made = await shell(script, project.directory, `${project.name}-prometheus`)
      expect(made.code, made.stderr).to.equal(0)
      await project.run('--profile', 'monitoring', 'up', '--detach', 'prometheus')
      const ask = async <T>(page: string): Promise<T> => {
        const answer = await fetch(`http://${project.at(9090)}/api/v1/${page}`)
        return ((await answer.json()) as { data: T }).data
      }
      await until(
        'seven nodes are up',
        async () => {
          const { activeTargets } = await ask<{ activeTargets: { health: string }[] }>('targets')
          return activeTargets.filter(({ health }) => health === 'up').length === 8
        },
        waitMs,
      )
      const { groups } = await ask<{ groups: { rules: { name: string }[] }[] }>('rules')
      const alerts = (await readFile('deploy/alerts.yml', 'utf8')).match(/(?<=- alert: )\w+/g)
      expect(groups.flatMap(({ rules }) => rules.map(({ name }) => name))).to.have.members(alerts ?? [])
    })
  },
)
