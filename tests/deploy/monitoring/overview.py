"""What the first screen of the Fleet dashboard shows."""

import math

from . import dashboards
from .demo import wait_until


class Overview:
    def __init__(self, repository, watched, job=".*"):
        self.panels = {panel["title"]: panel for panel in dashboards.panels(dashboards.load(repository)["fleet"])}
        self.prometheus = watched.prometheus
        self.job = job

    def samples(self, title):
        expression = self.panels[title]["targets"][0]["expr"].replace("$job", self.job)
        return self.prometheus.query(dashboards.chosen(expression))

    def column(self, title, label):
        return [sample["metric"].get(label) for sample in self.samples(title)]

    def colour(self, title):
        value = next((float(sample["value"][1]) for sample in self.samples(title)), math.nan)
        base, *steps = self.panels[title]["fieldConfig"]["defaults"]["thresholds"]["steps"]
        return [base, *(step for step in steps if value >= step["value"])][-1]["color"]

    def shows(self, leaderless, at_risk, processes):
        titles = ("Groups without a leader", "Groups at risk", "Processes up")
        expected = [leaderless, at_risk, processes]
        wait_until(lambda: [self.colour(title) for title in titles] == expected, 120, f"the tiles are {expected}")
