// For `cargo xtask test lint`. CommonJS, because only `require` finds packages through NODE_PATH.

module.exports = [
  require('@eslint/js').configs.recommended,
  {
    rules: {
      // tsc checks this, and knows the browser's globals.
      'no-undef': 'off',
      'array-callback-return': 'error',
      eqeqeq: 'error',
      'no-var': 'error',
      'prefer-const': 'error',
    },
  },
];
