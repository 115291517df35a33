import { html } from './html.js'

/** @import { ClusterView } from '../src/cluster-view.ts' */
/** @import { Fault } from '../src/health/fault.ts' */

/** The faults that `troupe status` prints. @param {ClusterView} view */
export function verdictSection(view) {
  const { verdict = [] } = view
  const count = faultCount(view)
  return html`<section class="verdict" aria-label="Health">
    <h2><span class="state ${count === 0 ? 'up' : 'unreachable'}">${count === 0 ? 'Healthy' : count === 1 ? '1 fault' : `${count} faults`}</span></h2>
    ${verdict.length === 0 ? null : html`<ul tabindex="0">${verdict.map(row)}</ul>`}
  </section>`
}

/** The number of faults other than notices. @param {ClusterView} view */
export function faultCount({ verdict = [] }) {
  return verdict.filter(({ severity }) => severity !== 'notice').length
}

/** @param {Fault} fault */
function row({ severity, cause, remedy }) {
  return html`<li class=${severity}>
    <span class="severity">${severity}</span>
    <div><p>${cause}</p><p class="dim">${remedy}</p></div>
  </li>`
}
