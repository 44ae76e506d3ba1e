/** A real server whose --tls-cert has expired or is damaged, and which gets SIGHUP. In order. */

import { writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { expired, testAuthority } from '../../support/certificates.ts'
import { until } from '../../support/processes.ts'
import { testMachines } from '../../support/server/machines.ts'

describe('a server with --tls-cert', () => {
  const machine = testMachines()
  const statusHas = (pattern: RegExp): Promise<boolean> =>
    until(`the status has ${pattern}`, async () => pattern.test((await machine('one').cli('status')).stdout), 90_000)

  async function install(request = {}): Promise<void> {
    const { cert, key } = await (await testAuthority()).issue('gateway', 'web', request)
    writeFileSync(machine.path('web.key'), key)
    writeFileSync(machine.path('web.crt'), cert)
  }

  it('restarts with an expired certificate, and reports it', async () => {
    const one = machine('one')
    await install()
    await one.start(['--init', '--single', '--tls-cert', machine.path('web.crt'), '--tls-key', machine.path('web.key')])
    await one.stop()
    await install(expired())
    await one.start([])
    expect(one.running.output()).to.match(/until --tls-cert is replaced: .*web\.crt.* expired/)
    await statusHas(/CERT_EXPIRING.*expired/)
  })

  it('restarts with a damaged file, and names it', async () => {
    const one = machine('one')
    await one.stop()
    writeFileSync(machine.path('web.crt'), 'damaged')
    await one.start([])
    await statusHas(/TASK_FAILING.*web\.crt/)
  })

  it('outlives SIGHUP, and takes the replaced files', async () => {
    const one = machine('one')
    await install()
    one.running.child.kill('SIGHUP')
    await until('the finding ends', async () => !(await one.ok('status')).includes('TASK_FAILING'), 90_000)
  })
})
