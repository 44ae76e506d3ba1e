/** An HTTPS certificate that is faulty at the start of a server's child. */

import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { watchWebCertificate } from '../../../src/drivers/tls/web-certificate.ts'
import { expired, testAuthority } from '../../support/certificates.ts'
import { until } from '../../support/processes.ts'

describe('an HTTPS certificate with a fallback', () => {
  it('starts with an expired certificate, or with the fallback of an unusable one until that is replaced', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-web-'))
    const pathsOf = (name: string) => ({ cert: join(directory, `${name}.crt`), key: join(directory, `${name}.key`) })
    const [files, fallback] = [pathsOf('web'), pathsOf('cluster')]
    const install = (paths: typeof files, pair: typeof files) =>
      Promise.all([writeFile(paths.cert, pair.cert), writeFile(paths.key, pair.key)])
    const authority = await testAuthority()
    const [own, web] = [await authority.issue('gateway', 'own'), await authority.issue('gateway', 'web')]
    await install(fallback, own)
    const warnings: string[] = []
    const watch = () => watchWebCertificate({ ...files, fallback }, (message) => warnings.push(message), 10)
    const certificate = await watch()
    try {
      expect(certificate.current().cert).to.equal(own.cert)
      await until('the missing file is reported', () => warnings.some((message) => message.includes('web.crt')))
      await install(files, web)
      await until('the replacement is served', () => certificate.current().cert === web.cert)
      await install(files, await authority.issue('gateway', 'old', expired()))
      const restarted = await watch()
      restarted.close()
      expect(restarted.validity().notAfterMs).to.be.below(Date.now())
    } finally {
      certificate.close()
      await rm(directory, { recursive: true })
    }
  })
})
