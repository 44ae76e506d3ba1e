/**
 * A Python client with grpcio finds every service by reflection, and puts and gets an object. It uses the system's grpcio or
 * installs one into a virtual environment. If neither works, the test is not defined and a notice is printed.
 */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { expect } from 'chai'
import { TestCluster } from '../../support/cluster.ts'
import { runCommand } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const pipMs = 60_000

/** A Python that has grpcio: the machine's, or one of a new virtual environment in `directory`; undefined: none. */
async function findPython(directory: string): Promise<string | undefined> {
  const imports = ['-c', 'import grpc, grpc_reflection']
  if ((await runCommand('python3', imports)).code === 0) return 'python3'
  if ((await runCommand('python3', ['-m', 'venv', directory])).code !== 0) return undefined
  const python = join(directory, 'bin', 'python')
  const install = ['-m', 'pip', 'install', '-q', '--retries', '0', '--timeout', '5', 'grpcio', 'grpcio-reflection']
  await runCommand(python, install, pipMs)
  return (await runCommand(python, imports)).code === 0 ? python : undefined
}

const environment = await mkdtemp(join(tmpdir(), 'holdfast-python-'))
const python = await findPython(environment)

for (const secure of [false, true]) {
  requires({ 'Python with grpcio': python !== undefined }).describe(
    `long: a Python client on ${secure ? 'a secure' : 'an open'} cluster`,
    () => {
      let cluster: TestCluster

      before(async () => {
        cluster = await TestCluster.start({ meta: 1, storage: 3, zones: 3, secure })
      })

      after(async () => {
        await cluster?.stop()
      })

      function runClient(variables: Record<string, string>): ReturnType<typeof runCommand> {
        const script = resolve(process.cwd(), 'test/foreign/client.py')
        const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`)
        return runCommand('env', [...assignments, python ?? '', script, cluster.meta[0] ?? ''])
      }

      it('finds the services by reflection, and stores an object that the SDK reads', async () => {
        const { code, output } = await runClient(cluster.clientEnvironment)
        expect(code, output).to.equal(0)
        expect(output).to.match(/^ok /m)
        const store = await cluster.connect()
        try {
          expect(await (await store.get('python', 'greeting')).text()).to.equal('hello from Python')
        } finally {
          await store.close()
        }
      })

      if (!secure) return
      it('gets UNAUTHENTICATED with a wrong secret, and in plain text', async () => {
        for (const variables of [{ ...cluster.clientEnvironment, HOLDFAST_SECRET_KEY: 'x'.repeat(40) }, {}]) {
          const { code, output } = await runClient(variables)
          expect(code, output).to.equal(1)
          expect(output).to.include('StatusCode.UNAUTHENTICATED')
        }
      })
    },
  )
}

after(async () => {
  await rm(environment, { recursive: true, force: true })
})
