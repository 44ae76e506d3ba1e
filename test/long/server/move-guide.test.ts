/** Moves the cluster of docs/operating/install.md to `holdfast server`, as docs/operating/processes.md describes it. */

import { expect } from 'chai'
import { filled, Guide } from '../../support/guides/guide.ts'
import { installCluster, startInstallSite } from '../../support/guides/separate-processes.ts'
import { type Site, siteRequirements } from '../../support/guides/site.ts'
import { requires } from '../../support/requires.ts'

requires(...siteRequirements()).describe('the guide to moving from separate processes', () => {
  let site: Site

  before(async () => {
    site = await startInstallSite()
  })
  after(() => site.stop())

  it('moves one machine at a time, and keeps the data and the keys', async () => {
    await installCluster(site)
    await site.own.run('holdfast mb photos; head -c 5000000 /dev/urandom > kept; holdfast put kept photos/kept')
    const guide = new Guide('processes/moving-to-holdfast-server')
    await site.run({ machines: 'own', ...guide.next('cert import') })
    const move = guide.next('systemctl disable')
    guide.end()
    for (const number of [1, 2, 3]) {
      await site.own.run(`scp token 10.0.0.${number}:`)
      const { code } = filled(move, { s1: `s${number}`, '10.0.0.2': `10.0.0.${(number % 3) + 1}` })
      await site.machine(number).run(code)
      await site.untilHealthy(site.own, 'holdfast status')
      await site.own.run('holdfast get photos/kept - | cmp - kept')
    }
    expect((await site.own.run('holdfast machine ls')).match(/^machine\d +server .* up /gm)).to.have.length(3)
  })
})
