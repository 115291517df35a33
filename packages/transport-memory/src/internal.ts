// For the other packages of Troupe and their tests: these may change with any version.

export { checkLinkModel, delayedBy } from './link-model.ts'
