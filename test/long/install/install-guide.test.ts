/** Follows docs/operating/install.md on three machines, and then the pages on renewal, replacement and backups. */

import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import { quoted } from '../../../src/drills/schedule.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import { filled, Guide, printedKey } from '../../support/guides/guide.ts'
import { home } from '../../support/guides/host.ts'
import { installCluster, startInstallSite } from '../../support/guides/separate-processes.ts'
import { type Site, siteRequirements } from '../../support/guides/site.ts'
import { requires } from '../../support/requires.ts'

requires(...siteRequirements()).describe('the install guide, on three machines', () => {
  let site: Site

  before(async () => {
    site = await startInstallSite()
  })
  after(() => site.stop())

  const untilHealthy = (): Promise<ClusterStatus> => site.untilHealthy(site.own, 'holdfast status')
  const getThrough = (number: number): Promise<string> =>
    site.own.run(`aws --endpoint-url https://10.0.0.${number}:7480 s3 cp s3://photos/hello.txt -`)

  it('leads from empty machines to an S3 put and get over HTTPS', async () => {
    const { guide, shown } = await installCluster(site)
    expect(shown)
      .to.include('healthy')
      .and.to.match(/can lose.* machine/)
    const app = printedKey(await site.run(guide.next('user add app')))
    const copied = await site.run(filled(guide.next('aws'), { '=ID': `=${app.id}`, '=SECRET': `=${app.secret}` }))
    expect(copied).to.match(/\nhello\n$/)
    const { nodes, notices } = await untilHealthy()
    expect(nodes.map(({ machine }) => machine)).to.have.members(['machine1', 'machine2', 'machine3'])
    expect(notices.map(({ code }) => code).join()).not.to.match(/SECURITY|PLAIN/)
    const drill = await site.own.attempt(guide.next('holdfast drill').code)
    expect(drill.stderr).to.match(/would hit s(\d), m\1 /)
    expect(drill.code).to.equal(4)
    guide.end()
  })

  it('has a fault script that pauses, kills and starts a node', async () => {
    const answers = async (): Promise<boolean> =>
      (await site.own.attempt('curl -sf --max-time 2 http://10.0.0.2:8410/livez')).code === 0
    for (const [action, isUp] of Object.entries({ pause: false, resume: true, kill: false, start: true })) {
      await site.own.run(`./fault.sh ${action} s2`)
      await site.until(`s2 after ${action}`, async () => (await answers()) === isUp)
    }
  })

  it('renews every certificate without a restart', async () => {
    const guide = new Guide('processes/renew-a-certificate')
    await site.run(guide.next('--force'))
    await site.run(guide.next('sudo cp'))
    guide.end()
    for (const number of [1, 2, 3]) {
      for (const [port, name] of Object.entries({ 7400: 'meta-m', 7410: 'storage-s', 7480: 'gateway-g' })) {
        const renewed = readFileSync(site.own.outside(`${home}/machine${number}/${name}${number}.pem`))
        await site.until(`${name}${number} serves its new certificate`, async () => {
          const served = await site.own.attempt(`openssl s_client -connect 10.0.0.${number}:${port}`)
          return new X509Certificate(served.stdout).raw.equals(new X509Certificate(renewed).raw)
        })
      }
    }
    expect(await getThrough(1)).to.equal('hello\n')
  })

  it('replaces a meta node', async () => {
    const guide = new Guide('processes/replacing-a-separate-node')
    await site.run(guide.next('meta remove'))
    await site.run(guide.next('systemctl start'))
    await site.untilProbe('livez', ['10.0.0.3:8400'])
    expect(await site.run(guide.next('meta add'))).to.include('added m3')
    guide.end()
    await untilHealthy()
  })

  it('takes a backup by hand and with the crontab', async () => {
    const guide = new Guide('backup/manual-backups')
    const { own } = site
    await own.run(
      'sudo install -d -o reader /backups; sudo install -D -m 644 holdfast-certs/ca.pem /etc/holdfast/ca.pem',
    )
    await own.run(`${filled(guide.next('--verify'), { 'meta-2026-01-31-04': '*' }).code}rm /backups/*`)
    const [policy, user, profile = ''] = guide.next('user add backup').code.split('\n')
    const { id, secret } = printedKey(await own.run(`${policy}\n${user}`))
    await own.run(`${filled({ code: profile }, { ' ID': ` ${id}` }).code}; holdfast profile use --none`, secret)
    const [path, line = ''] = guide.next('* * *').code.split('\n')
    const job = line.split(' ').slice(5).join(' ').replaceAll('\\%', '%')
    await own.run(`env -i HOME="$HOME" ${path} sh -c ${quoted([job])}; holdfast backup --verify /backups/*.hfb`)
    guide.end()
  })
})
