/** Follows docs/operating/server.md on three machines with the npm package, from the first start to a replacement and a restore. */

import { expect } from 'chai'
import { type Block, Guide } from '../../support/guides/guide.ts'
import { Site, siteRequirements } from '../../support/guides/site.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { quickDrill } from '../../support/server/drills.ts'

const notRun = {
  'apt install': 'long/package/ten-commands.test.ts runs it, and also the address and the alert',
  '--data /srv/holdfast': 'systemd-setup.test.ts runs it, and adopts that server',
  'docker compose': 'needs Docker; server-container.test.ts runs the file',
  '--join 10.1.0.1': 'long/enrollment/addresses.test.ts runs it on machines that have new addresses',
}
const disks = ['/disks/a', '/disks/b']
const data = '/var/lib/holdfast'
const holdfast = (command: string): string => `sudo holdfast ${command} --dir ${data}`

requires(...siteRequirements()).describe('the guide to holdfast server, on three machines', () => {
  let site: Site
  let guide: Guide
  let join: Block

  before(async () => {
    guide = new Guide('server', notRun)
    site = await Site.start(3, () => disks)
  })
  after(() => site.stop())

  const untilHealthy = (): Promise<unknown> => site.untilHealthy(site.machine(1), holdfast('status'))
  const s3 = (number: number, command: string): Promise<string> =>
    site.own.run(`aws --endpoint-url https://10.0.0.${number}:7480 s3 ${command}`)

  async function expectObject(number: number): Promise<void> {
    expect(await s3(number, 'cp s3://photos/first -')).to.include('hello')
  }

  it('makes a cluster under systemd with three commands', async () => {
    const printed = await site.run(guide.next('--init'))
    join = guide.next('--join')
    expect(join.code).to.include(/^ +(sudo holdfast server --join .*)/m.exec(printed)?.[1])
    await site.run(join, await site.machine(1).run('sudo holdfast token create'))
    await untilHealthy()
  })

  it('serves S3 on every machine to a client that trusts the CA', async () => {
    const [, , user, , key] = guide.next('master-key export').code.split('\n')
    expect(await site.machine(1).run(`${user}; ${key} > master.key; sudo holdfast status`)).to.match(
      /can lose.* machine/,
    )
    await site.run(guide.next('scp'))
    await site.run(guide.next('s3 cp'))
    await Promise.all([1, 2, 3].map(expectObject))
    for (const number of [2, 3]) expect(await site.machine(number).run(holdfast('machine ls'))).to.include('machine1')
  })

  it('runs a live drill under the unit, and tells a user without sudo what to do', async () => {
    const host = site.machine(1)
    expect(await host.run('! holdfast status 2>&1')).to.include('run the command with sudo')
    const check = '! sudo holdfast drill lose-machine-silently --live 2>&1'
    await until('the cluster allows a drill', async () => (await host.run(check)).includes('add --yes'))
    expect(await host.run(`sudo holdfast drill lose-machine-silently ${quickDrill}`)).to.include('passed')
    await untilHealthy()
  })

  it('offers live drills in a console that other machines reach', async () => {
    const origin = 'https://10.0.0.2:7490'
    const curl = `curl -sS --fail-with-body --cacert app/ca.pem -b jar -c jar -H 'origin: ${origin}' -H 'content-type: application/json'`
    const host = site.machine(1)
    await host.run(`sudo cat ${data}/security/admin-key.json | ${curl} -d @- ${origin}/api/login`)
    expect(await host.run(`${curl} ${origin}/api/drill`)).to.include('"scenarios":[]')
    expect(await host.run(`${curl} ${origin}/api/drill/live`)).to.include('"name":"lose-machine"')
  })

  it('replaces a dead machine with one remove and one join', async () => {
    await site.run({ machines: [1], ...guide.next('token create') })
    await site.powerOff(3)
    await site.until('machine3 is down', async () =>
      /machine3 .* down/.test(await site.machine(1).run(holdfast('machine ls'))),
    )
    await site.machine(1).run(holdfast('machine remove machine3'))
    const spare = await site.add(4, disks)
    await spare.run(join.code, await site.machine(1).run('cat token'))
    await untilHealthy()
    await expectObject(4)
  })

  it('restores the metadata after every meta directory is lost', async () => {
    const all = (code: string): Promise<string> => site.run({ machines: 'each', code })
    // Instead of an hour's wait: a member takes a backup when it starts without one.
    await site.machine(1).run(`sudo sh -c 'rm -r /disks/*/meta-backups'; sudo systemctl restart holdfast-server`)
    await site.until('a new backup', () => site.machine(1).run(`sudo sh -c 'ls /disks/*/meta-backups/*.hfb'`))
    await all(`sudo systemctl stop holdfast-server; sudo rm -r ${data}/meta`)
    const restore = new Guide('recover/all-metadata').next('--restore')
    expect(await site.run({ machines: [1], ...restore })).to.match(/ old| ago/)
    guide.end()
    await site.untilProbe('readyz', ['10.0.0.1:8400'])
    await all('sudo systemctl start holdfast-server')
    await site.untilProbe('readyz', ['10.0.0.1:8480', '10.0.0.2:8480', '10.0.0.4:8480'])
    await Promise.all([1, 2, 4].map(expectObject))
  })
})
