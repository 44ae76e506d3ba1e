/** Runs deploy/compose-secure.yml with the commands of the install guide. It needs a container engine. */

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import type { NewKey } from '../../../src/main/index.ts'
import { type ComposeCommand, ComposeProject, findCompose } from '../../support/compose-project.ts'
import { runCli, spawnCli, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const waitMs = 300_000

const compose = await findCompose()
requires(typeof compose === 'string' ? { [compose]: false } : {}).describe(
  'long: the cluster of deploy/compose-secure.yml',
  () => {
    let project: ComposeProject
    let env: Record<string, string>

    async function startAll(): Promise<void> {
      await project.run('up', '--build', '--detach')
      const health = (): Promise<string[]> => project.inspect('{{if .State.Running}}{{.State.Health.Status}}{{end}}')
      const isHealthy = async (): Promise<boolean> => (await health()).filter((one) => one === 'healthy').length === 9
      await until('seven nodes, the gateway and the console are healthy', isHealthy, waitMs)
    }

    async function cli(...args: string[]): Promise<string> {
      const { code, stdout, stderr } = await spawnCli(args, { env }).ended
      expect(code, stderr).to.equal(0)
      return stdout
    }

    before(async () => {
      project = await ComposeProject.create(compose as ComposeCommand, 'deploy/compose-secure.yml')
      await startAll()
      const inMeta = (...words: string[]): Promise<string> => project.run('exec', '-T', 'm1', ...words)
      const certificate = ['--cert', '/certs/node.pem', '--cert-key', '/certs/node.key']
      const added = await inMeta('holdfast', 'user', 'add', 'admin', '--policy', 'admin', '--json', ...certificate)
      const { accessKeyId, secretAccessKey } = JSON.parse(added) as NewKey
      const ca = join(project.directory, 'ca.pem')
      await writeFile(ca, await inMeta('cat', '/certs/ca.pem'))
      env = {
        HOLDFAST_META: [7401, 7402, 7403].map((port) => project.at(port)).join(','),
        HOLDFAST_CA: ca,
        HOLDFAST_ACCESS_KEY: accessKeyId,
        HOLDFAST_SECRET_KEY: secretAccessKey,
      }
    })

    after(async () => {
      await project?.remove()
    })

    it('refuses a client without a key, and keeps the CA key and the master key from a storage node', async () => {
      expect((await runCli(['ls', '--meta', env['HOLDFAST_META'] ?? ''])).code).to.equal(7)
      const files = await project.run('exec', '-T', 's1', 'ls', '/certs')
      expect(files.split('\n')).to.deep.equal(['ca.pem', 'node.key', 'node.pem'])
    })

    it('serves the admin from the host, and keeps data and keys across "down" and "up"', async () => {
      const file = join(project.directory, 'file')
      await writeFile(file, 'kept')
      await cli('mb', 'compose')
      await cli('put', file, 'compose/file', '--write', 'all')
      await project.run('down')
      await startAll()
      expect(await cli('cat', 'compose/file')).to.equal('kept')
    })
  },
)
