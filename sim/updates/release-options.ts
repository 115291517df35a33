const { DEFAULTS } = process.env

/** The options of `startNode` and `startServer` with which the previous release behaves like this version. */
export const releaseOptions: object = DEFAULTS ? { defaults: DEFAULTS } : {}
