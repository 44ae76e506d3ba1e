/** The commands of docs/operating/acme.md with Debian's certbot. The test sets the floating address itself, and stands in for Docker. */

import { expect } from 'chai'
import { dayMs } from '../../../src/drivers/tls/issue.ts'
import type { ClusterStatus } from '../../../src/sdk/api/admin-types.ts'
import { testAuthority } from '../../support/certificates.ts'
import { type AcmeService, startAcme } from '../../support/endpoint/acme.ts'
import { startServers } from '../../support/endpoint/servers.ts'
import { filled, Guide } from '../../support/guides/guide.ts'
import type { Host } from '../../support/guides/host.ts'
import { Site, siteRequirements } from '../../support/guides/site.ts'
import { requires } from '../../support/requires.ts'

const name = 's3.example.com'
const timerCommand = "sudo $(sed -n 's/^ExecStart=//p' /lib/systemd/system/certbot.service)"
/** Like the image: another user, a working directory with the link .holdfast, and none of the caller's variables. */
const container = `
  useradd --system inside; install -d -o inside /data; mkdir /image; ln -s /data /image/.holdfast
  rm -f /usr/local/bin/docker
  printf '#!/bin/sh\\nshift 3; cd /image; exec sudo -u inside "$@"\\n' >/usr/local/bin/docker; chmod 755 /usr/local/bin/docker`

let site: Site

/** Waits until a client with only the system's CAs gets the host's newest certificate from S3 and the console. */
async function untilServed(host: Host, domain: string): Promise<string> {
  const newest = await host.run(`sudo cat /etc/letsencrypt/live/${domain}/cert.pem`)
  for (const place of ['7480/readyz', '7490/']) {
    const curl = `curl -fsS --connect-to ::${host.address}: -o /dev/null -w '%{certs}' https://${domain}:${place}`
    await site.until(curl, async () => (await site.own.run(`sleep 0.3; ${curl}`)).includes(newest))
  }
  return newest
}

async function renew(host: Host, domain: string): Promise<void> {
  const listeners = (): Promise<string> => host.machine.run('ss -Hltnp sport 7480 or sport 7490 | grep -o "pid=[0-9]*"')
  const [old, before] = [await untilServed(host, domain), await listeners()]
  await host.run(timerCommand)
  expect(await untilServed(host, domain)).not.to.equal(old)
  expect(await listeners()).to.equal(before)
}

async function untilFindings(expected: RegExp): Promise<void> {
  await site.until('the findings about certificates', async () => {
    const { codes } = JSON.parse((await site.machine(1).attempt('sudo holdfast status --json')).stdout) as ClusterStatus
    const lines = codes.filter(({ code }) => code.startsWith('CERT_')).map(({ code, summary }) => `${code} ${summary}`)
    expect(lines.join('\n')).to.match(expected)
    return true
  })
}

requires(...siteRequirements(), 'certbot', 'pebble', 'knotd').describe(
  'long: a certificate from an ACME client',
  () => {
    let guide: Guide
    let acme: AcmeService

    before(async () => {
      guide = new Guide('acme', { 'apt install': 'the machines have the packages of the host' })
      site = await Site.start(4, () => [])
      acme = await startAcme(site.own.machine, { [name]: '10.0.0.10', 'files.example.com': '10.0.0.4' })
      for (const number of [0, 1, 2, 3, 4]) await acme.prepare(site.machine(number))
      await startServers(site)
      await site.machine(1).run(`sudo holdfast address set --url https://${name}:7480`)
      await site.machine(2).machine.run('ip address add 10.0.0.10/32 dev eth0')
    })
    after(() => site.stop())

    it('gives each machine a certificate, and names those that have none yet', async () => {
      const { code } = filled(guide.next('certbot certonly'), { TSIG_SECRET: acme.tsigSecret })
      for (const number of [1, 2, 3]) {
        await site.machine(number).run(code)
        await untilServed(site.machine(number), name)
        if (number === 2) await untilFindings(/^CERT_MISSING .* on machine3:/)
      }
      await untilFindings(/^$/)
    })

    it('prints variables that work, for the name and for the machine', async () => {
      await site.run(guide.next('holdfast env'))
      const host = site.machine(1)
      expect(await host.run('echo "$AWS_ENDPOINT_URL,$AWS_CA_BUNDLE"')).to.equal(`https://${name}:7480,\n`)
      await host.run(
        'eval "$(sudo holdfast env --local)"; sudo curl -fsS --cacert "$AWS_CA_BUNDLE" "$AWS_ENDPOINT_URL/readyz"',
      )
    })

    it('renews without a restart on a machine that does not hold the address', () => renew(site.machine(3), name))

    it('installs and renews in a container', async () => {
      const { code } = guide.next('docker exec')
      const host = site.machine(4)
      await host.machine.run(container)
      const url = 'https://files.example.com:7480'
      await site.serve(host, `sudo -u inside HOLDFAST_PUBLIC_URL=${url} holdfast server --init --single --data /data`)
      await host.run(code)
      await renew(host, 'files.example.com')
      expect(await host.run('sudo docker exec -i holdfast holdfast env'))
        .to.include(url)
        .and.not.include('export AWS_CA_BUNDLE')
    })

    it('warns before a certificate expires, until a new one is installed', async () => {
      const dates = { notBeforeMs: Date.now() - 70 * dayMs, notAfterMs: Date.now() + 20 * dayMs }
      const { cert, key } = await (await testAuthority()).issue('gateway', 'old', { hosts: [name], ...dates })
      await site.machine(2).run('sudo holdfast cert install -', cert + key)
      await untilFindings(/^CERT_EXPIRING the installed certificate of gateway machine2 expires in 19 days/)
      await site.run(guide.next('cert install'))
      await untilFindings(/^$/)
      guide.end()
    })
  },
)
