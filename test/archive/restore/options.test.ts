/** Which options of the original a restored machine takes over. */

import { expect } from 'chai'
import { loadConfig } from '../../../src/config/load.ts'
import { serverOptions } from '../../../src/config/options/server.ts'
import type { ConfigValues } from '../../../src/config/values.ts'
import { optionsLeft, withOriginalOptions } from '../../../src/main/server/archive-restore/options.ts'
import { serverSettings } from '../../../src/main/server/settings.ts'
import { StoreError } from '../../../src/model/errors.ts'
import { clientOptionsOf } from '../../../src/server/start/client-options.ts'

const served = { single: 'on', 's3-tls': 'off', 's3-port': 9000, 's3-name': ['a.example'] }

async function restore(original: Parameters<typeof optionsLeft>[0], flags = {}, takenPort = 0) {
  const warnings: string[] = []
  const check = async ({ byName }: ConfigValues): Promise<void> => {
    if (byName['s3-port'] === takenPort) throw new StoreError('PORT_IN_USE', 'it is taken')
  }
  const given = loadConfig(serverOptions, { flags, environment: {} })
  const { saved } = serverSettings(await withOriginalOptions(given, original, check, (line) => warnings.push(line)), {})
  return { saved, left: optionsLeft(original, saved), warnings }
}

describe("the original's options in a restore", () => {
  it('are recorded without those of the machine, and keep an advertised name for the certificate', () => {
    const saved = { ...served, disk: ['/a'], machine: 'm', apply: '/f', advertise: 'b.example' }
    expect(clientOptionsOf(saved, true)).to.eql({ ...served, 's3-name': ['a.example', 'b.example'] })
    expect(clientOptionsOf({ single: 'on', advertise: '10.0.0.1' }, false)).to.eql({})
  })

  it('apply unless the command has its own', async () => {
    expect(await restore(served)).to.eql({ saved: served, left: {}, warnings: [] })
    expect((await restore(served, { 's3-tls': 'on' })).saved).to.eql({ ...served, 's3-tls': 'on' })
  })

  it('do not close a machine that others must join first', async () => {
    expect((await restore(served, { refill: 'later' })).saved).not.to.have.property('single')
  })

  it('are left for a later start if they fail here, lead to the original or grant access', async () => {
    const later = { 's3-config': '/nonexistent/s3.json', 'public-url': 'http://a.example', 'oidc-issuer': 'https://b' }
    const { saved, left, warnings } = await restore({ ...served, ...later, apply: '/f', 'oidc-x; id': '' }, {}, 9000)
    expect(saved).to.have.keys('single', 's3-tls', 's3-name')
    expect(left).to.eql({ 's3-port': 9000, ...later })
    expect(warnings).to.have.length(2)
  })
})
