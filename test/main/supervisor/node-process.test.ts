/** The environment of the nodes of `holdfast up`. */

import { expect } from 'chai'
import { withoutUnusedCertificates } from '../../../src/main/supervisor/node-process.ts'

describe('environment of a local node', () => {
  it('has the extra CA certificates only if something may connect to another host', () => {
    const certificatesWith = (name: string): string | undefined =>
      withoutUnusedCertificates({ NODE_EXTRA_CA_CERTS: 'ca.pem', [name]: 'x' })['NODE_EXTRA_CA_CERTS']
    expect(certificatesWith('PATH')).to.equal(undefined)
    for (const name of ['OTEL_EXPORTER_OTLP_ENDPOINT', 'NODE_OPTIONS', 'HOLDFAST_HEALTH_COMMAND']) {
      expect(certificatesWith(name), name).to.equal('ca.pem')
    }
  })
})
