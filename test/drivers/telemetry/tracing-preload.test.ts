/** The OpenTelemetry setup that users preload into their programs. */

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect } from 'chai'
import { freePort } from '../../support/processes.ts'

describe('deploy/tracing.mjs', () => {
  it('leaves the exit code alone when the collector is unreachable', async () => {
    const program = "import { trace } from '@opentelemetry/api'; trace.getTracer('test').startSpan('job').end()"
    const env = {
      ...process.env,
      OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${await freePort()}`,
      OTEL_EXPORTER_OTLP_TIMEOUT: '200',
    }
    const args = ['--import', './deploy/tracing.mjs', '--input-type=module', '-e', program]
    const { stderr } = await promisify(execFile)(process.execPath, args, { env })
    expect(stderr).to.match(/^traces were not sent: .+\n$/)
  })
})
