/** An operator's commands on a machine of `holdfast server`, without --dir: status, a bug report and a live drill. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { type Ended, spawnCli, until } from '../support/processes.ts'
import { passDrill } from '../support/server/drills.ts'
import { testMachines } from '../support/server/machines.ts'
import { startReceiver } from '../support/webhook-receiver.ts'

const rootSecret = 'the-root-secret-of-this-test'

describe('real processes: operating a server', () => {
  const machine = testMachines()
  const secrets = [rootSecret]

  function run(line: string): Promise<Ended> {
    const env = { HOLDFAST_SERVER_SEARCH: machine.path('a'), HOME: machine.path('.') }
    return spawnCli(line.split(' '), { cwd: machine.path('.'), env }).ended
  }

  async function ok(line: string): Promise<string> {
    const { code, stdout, stderr } = await run(line)
    expect(code, `${line}: ${stderr}`).to.equal(0)
    return stdout
  }

  async function report(exitCode: number, flags = ''): Promise<Record<string, object>> {
    const { code, stderr } = await run(`doctor --report report.json${flags}`)
    expect(code, stderr).to.equal(exitCode)
    const text = readFileSync(machine.path('report.json'), 'utf8')
    expect(secrets.filter((secret) => text.includes(secret))).to.eql([])
    const found = JSON.parse(text) as Record<string, object>
    expect(found).to.include.keys('versions', 'host', 'files', 'journal')
    expect(found['logs']).to.include.keys('meta.log', 'storage.log')
    expect(JSON.stringify(found['settings'])).to.include(machine('a').disk)
    return found
  }

  before(() =>
    machine('a').start(['--init'], {
      HOLDFAST_ROOT_ACCESS_KEY: 'admin',
      HOLDFAST_ROOT_SECRET_KEY: rootSecret,
      HOLDFAST_BUCKETS: 'photos',
    }),
  )

  it('finds the server without --dir', async () => {
    const { clusterId, s3 } = machine('a').file
    expect((await run('status --json')).stdout).to.include(clusterId)
    expect(await ok('env')).to.include(s3!.endpoint)
    secrets.push((await ok('master-key export')).trim(), s3!.secretAccessKey)
  })

  it('tells one machine why it has no live drill', async () => {
    const { code, stderr } = await run('drill kill-storage-node --live --yes')
    expect(code).to.equal(4)
    expect(stderr).to.include('nothing was touched: a live drill needs three machines, and this cluster has 1')
  })

  it('runs a live drill that kills the leader on its own machine', async () => {
    const a = machine('a')
    await Promise.all(['b', 'c'].map((name) => machine(name).start(a.joinFlags())))
    const { meta } = await a.untilHealthy(3)
    const leader = machine(meta.find(({ role }) => role === 'leader')!.id)
    const { timeline } = await passDrill(leader, 'kill-meta-leader')
    expect(timeline[3]?.what).to.equal('metadata writes resumed')
  })

  it('writes a report with none of the secrets of the cluster', async () => {
    const a = machine('a')
    const receiver = await startReceiver()
    try {
      await a.withStore(({ admin }) => admin.alerts.add('chat', { url: `${receiver.origin}/path-of-the-alert` }))
      const url = `${receiver.origin.replace('//', '//user:password-of-the-hook@')}/path-of-the-hook?t=query-of-the-hook`
      const added =
        (await ok(`webhook add hook --url ${url} --bucket photos --json`)) + (await ok('user add app --json'))
      const issued = [...added.matchAll(/"\w*secret\w*":"([^"]+)"/gi)].map(([, secret]) => secret!)
      expect(issued).to.have.length(2)
      secrets.push(...issued, receiver.origin, '-of-the-hook', '-of-the-alert')
      receiver.answer = 500
      await a.s3('PUT', '/photos/k', 'content')
      await until('the webhook has failed', () => receiver.requests.some(({ body }) => body.includes('ObjectCreated')))
    } finally {
      receiver.close()
    }
    expect(await ok('share photos/k')).to.include(a.file.s3!.endpoint)
    secrets.push(readFileSync(join(a.dir, 'join-token'), 'utf8').trim().slice(-64))
    const files = readdirSync(join(a.dir, 'security'), { recursive: true, withFileTypes: true }).filter((one) =>
      one.isFile(),
    )
    const encoded = files.flatMap(
      ({ parentPath, name }) => readFileSync(join(parentPath, name), 'utf8').match(/[A-Za-z\d+/]{40,}/g) ?? [],
    )
    expect(encoded).to.have.length.above(10)
    secrets.push(...encoded)
    const found = await report(0)
    expect(Object.entries(found).filter(([, section]) => Object.hasOwn(section, 'error'))).to.eql([])
    expect(found['status']).to.include({ clusterId: a.file.clusterId })
    expect(found['tasks']).to.have.length.above(0)
    expect(JSON.stringify(found['incidents'])).to.include('meta-leader')
  })

  it('writes a report without a leader, and without a server', async () => {
    await Promise.all(['b', 'c'].map((name) => machine(name).kill()))
    await until('the leader is gone', async () => (await run('status --json')).stdout.includes('NO_QUORUM'))
    expect(await report(5)).to.include.keys('members')
    await machine('a').kill()
    for (const name of ['cluster.json', 'server.json'])
      writeFileSync(join(machine('a').dir, name), `{"s3": ${rootSecret}`)
    secrets.push(rootSecret.slice(0, 9))
    expect((await report(1, ` --dir ${machine('a').dir}`))['diagnosis']).to.include.keys('error')
  })
})
