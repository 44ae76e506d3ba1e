/** Describes the drill lose-site. It needs two clusters, so it has its own runner instead of a `Scenario`. */

import type { ScenarioSummary } from '../types.ts'

export const loseSite: ScenarioSummary = {
  name: 'lose-site',
  title: 'Lose a site',
  about:
    'SIGKILL of a whole replicated cluster: clients fail over to a second site and back, and the drill measures RPO and RTO',
  needs: ['kill', 'start'],
}
