/**
 * An SDK user's program with its own traces. It puts and reads one object inside one of its spans. Run as `node
 * --import ./tracing.mjs traced-program.js HOST:PORT,...`.
 */

import { trace } from '@opentelemetry/api'
import { connect } from '../../../src/main/index.ts'

await trace.getTracer('program').startActiveSpan('job', async (span) => {
  const store = await connect({ meta: process.argv[2] })
  await store.put('photos', 'cat', new Uint8Array(300_000), { write: 'all' })
  await (await store.get('photos', 'cat')).bytes()
  await store.close()
  span.end()
})
