/** Describes the drill kill-volume-gateway. Its load is block I/O, so it has its own runner instead of a `Scenario`. */

import type { ScenarioSummary } from '../types.ts'

export const killVolumeGateway: ScenarioSummary = {
  name: 'kill-volume-gateway',
  title: 'Kill a volume gateway',
  about: 'SIGKILL of an NBD gateway: the client reconnects after its restart, and every answered write survives',
  needs: ['kill'],
}
