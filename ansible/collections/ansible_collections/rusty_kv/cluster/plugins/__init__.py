"""Leads Ansible to the clone's plugins. Git for Windows would check out a symbolic link as a text file."""

from pathlib import Path

__path__ = [str(Path(__file__).parents[5] / "plugins")]
